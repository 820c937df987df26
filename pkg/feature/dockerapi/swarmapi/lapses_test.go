package swarmapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/change"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/feature/notify"
	"github.com/orch-dev/orch/pkg/feature/notify/news"
	"github.com/orch-dev/orch/pkg/feature/notify/send"
)

// messageQueue is the part of a notification target's queue that has its messages.
type messageQueue struct {
	Messages []news.Message `json:"messages,omitempty"`
}

var (
	notifyTargets = api.RecordKind[send.Target]{Name: "notification target"}
	notifyQueues  = api.RecordKind[messageQueue]{Name: "notification queue"}
)

// An update with a misspelled volume succeeds as in Swarm, but warns last and notifies.
func TestUpdateThatEndsProtection(t *testing.T) {
	s := newServices(t)
	put := func(changes []api.Change, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		s.put(changes...)
	}
	put(notifyTargets.Put(s.Snapshot(), "team", &send.Target{NotifySettings: api.NotifySettings{Type: api.NotifyWebhook}}))
	put(notifyQueues.Put(s.Snapshot(), "team", &messageQueue{}))
	expect(t, "refusal", s.create(`{'Name': 'web', 'TaskTemplate': {'ContainerSpec': {'Image': 'mysql',
		'Mounts': [{'Type': 'volume', 'Source': 'data', 'Target': '/var/lib/mysql'}]}}}`), "")
	backedUp := *s.web()
	backedUp.Spec.Backups = []api.BackupPolicy{{Volume: "data", Store: "offsite", Every: time.Hour, Keep: 24 * time.Hour}}
	s.put(api.Change{Service: &backedUp})

	mount := func(source string) (warnings []string) {
		t.Helper()
		shown := s.shown()
		shown.Spec.TaskTemplate.ContainerSpec.Mounts[0].Source = source
		shown.Spec.TaskTemplate.ForceUpdate++
		req := &api.DockerChange{Action: api.DockerUpdate, Object: "web", Version: api.Index(shown.Version.Index)}
		req.Spec, _ = json.Marshal(shown.Spec)
		newID := func() string { s.ids++; return fmt.Sprint("id", s.ids) }
		in := change.Input{Snapshot: s.Snapshot(), Now: s.now, NewID: newID, Checks: feature.List{notify.New(notify.Config{})}.Checks()}
		plan, err := change.Make(in, serviceEdit(req, nil))
		if err != nil {
			t.Fatal(err)
		}
		s.put(plan.Changes...)
		return changedBy(plan, nil).Warnings
	}
	told := func() (lines []string) {
		q, _ := notifyQueues.Get(s.Snapshot(), "team")
		for _, m := range q.Messages {
			for _, item := range m.Items {
				lines = append(lines, fmt.Sprintf("%s: %s %s", m.Event, item.Name, item.State))
			}
		}
		return lines
	}
	mount("data")
	expect(t, "messages after a restart", told(), []string(nil))

	warnings := mount("dtaa")
	want := []string{"volume data is no longer backed up", "dtaa instead of data. The database starts empty. "}
	if last := warnings[max(len(warnings)-len(want), 0):]; !slices.EqualFunc(last, want, strings.Contains) {
		t.Errorf("the warnings are %q", warnings)
	}
	expect(t, "messages", told(), []string{"protection-ended: data no longer backed up", "protection-ended: web starts empty"})
}
