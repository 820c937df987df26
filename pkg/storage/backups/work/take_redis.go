package work

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// Without its append-only file, Redis acknowledges writes that are only in its memory. So it must save before its
// files are backed up, and the backup is as old as that request.

// saveLimit is the time for one server's snapshot.
const saveLimit = 30 * time.Minute

// saveMemories has each Redis among the users of the volumes write its keys to its files.
func (m *moment) saveMemories(ctx context.Context, users []api.VolumeUser) error {
	for _, s := range m.sources {
		s.savedAt = time.Time{}
		asked := time.Now()
		for _, u := range users {
			if u.Volume != s.Name || !u.Writes || u.Task == "" {
				continue
			}
			saved, err := m.saveMemory(ctx, u)
			if err != nil {
				return err
			}
			if saved {
				s.savedAt = asked
			}
		}
	}
	return nil
}

// saveMemory returns false for a task whose files get each write without a request.
func (m *moment) saveMemory(ctx context.Context, u api.VolumeUser) (saved bool, _ error) {
	view := m.View()
	if view == nil {
		return false, disturbed{api.Errorf(api.CodeUnavailable, "node %s does not know its tasks yet", m.Hostname)}
	}
	t := view.Tasks[u.Task]
	if t == nil || !database.MayKeepWritesInMemory(&t.Spec) {
		return false, nil
	}
	m.report(api.Progress{Step: "saving " + t.ServiceName})
	saved, err := m.runSave(ctx, t)
	if err == nil || ctx.Err() != nil {
		return saved, context.Cause(ctx)
	}
	failure := api.Errorf(api.CodeConflict, "the Redis of %s has not saved its keys, so a backup of %s would lack writes: %v. "+
		"Fix that. Or run CONFIG SET appendonly yes, then add --appendonly yes to its command", t.ServiceName, u.Volume, err)
	if users, err := m.Engine.VolumeUsers(ctx, m.names); err == nil && !slices.Contains(users, u) {
		return false, disturbed{failure}
	}
	return false, failure
}

func (m *moment) runSave(ctx context.Context, t *api.Task) (saved bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, saveLimit)
	defer cancel()
	var out bytes.Buffer
	var messages tail
	code, err := m.Engine.Exec(ctx, t.ID, saveCommand(&t.Spec), api.Streams{Out: &out, Err: &messages})
	switch {
	case err != nil:
		return false, err
	case code != 0:
		return false, fmt.Errorf("exit code %d%s", code, messages.suffix())
	}
	return out.Len() > 0, nil
}
