package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// checkRestore examines the loader of a restore after its load. It fails if another image would now open the volume,
// and warns if the dump lacks the service's database.
func (s *server) checkRestore(ctx context.Context, st staging) error {
	snap := s.Replica.Snapshot()
	tasks := tasksWith(snap, st.scratch, st.node)
	if len(tasks) == 0 || !tasks[0].IsWanted() {
		return nil // an earlier leader has done this
	}
	spec, dump, err := newCatalog(snap).loader(st)
	if err != nil {
		return err
	}
	if loaded := tasks[0].Spec.Image; loaded != spec.Task.Image {
		return fmt.Errorf("the dump was loaded by %s, but the service has changed to %s meanwhile: restore again", loaded, spec.Task.Image)
	}
	found, err := s.checkLoader(ctx, st, tasks[0].ID, dump)
	if err != nil || found.Missing == "" {
		return err
	}
	warning := fmt.Sprintf("the service expects the database %q in %s, but the dump lacks it (it has: %s): rename a database, or change the service's variables",
		found.Missing, st.volume, strings.Join(found.Databases, ", "))
	return s.editTransfer(ctx, scratchOwner(st.scratch), api.TransferCopying, func(_ *api.Snapshot, t *api.Transfer) []api.Change {
		if !slices.Contains(t.Warnings, warning) {
			t.Warnings = append(slices.Clip(t.Warnings), warning)
		}
		return nil
	})
}

// checkLoader waits until a loader's database responds.
func (s *server) checkLoader(ctx context.Context, st staging, task api.TaskID, dump *api.Dump) (*work.Loaded, error) {
	found := &work.Loaded{}
	err := s.attend(ctx, st.node, "", func(ctx context.Context, c *rpc.Client) (err error) {
		found, err = rpc.Do(ctx, c, work.CallCheckLoader, &work.LoaderRef{Task: task, Dump: dump.Kind})
		return err
	})
	return found, err
}

// endPatience is how long a node may take to report the end of a task.
const endPatience = 5 * time.Second

// startOnResult starts the database on the loaded volumes, in a new container. The sweep removes that loader.
func (s *server) startOnResult(ctx context.Context, st staging, report func(*api.Progress) error) error {
	const what = "the database that was started on the loaded dump"
	spec, dump, err := newCatalog(s.Replica.Snapshot()).loader(st)
	if err != nil {
		return err
	}
	if err := report(&api.Progress{Step: "starting the loaded database of " + st.volume}); err != nil {
		return err
	}
	task, err := s.startLoader(ctx, st, spec, what, report)
	if err != nil {
		return err
	}
	if _, err = s.checkLoader(ctx, st, task, dump); err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, endPatience)
	defer cancel()
	_ = s.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) { // the task's last output is the better explanation
		t := snap.Tasks[task]
		if t == nil || t.IsLive() {
			return t == nil, nil
		}
		err = fmt.Errorf("%s has ended (%s): %s", what, t.Status.State, t.Status.Message)
		return true, nil
	})
	return err
}
