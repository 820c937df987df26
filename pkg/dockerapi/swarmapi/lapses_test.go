package swarmapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/operate/notify"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// messageQueue is the part of a notification target's queue that has its messages.
type messageQueue struct {
	Messages []news.Message `json:"messages,omitempty"`
}

var (
	notifyTargets = api.RecordKind[send.Target]{Name: "notification target"}
	notifyQueues  = api.RecordKind[messageQueue]{Name: "notification queue"}
)

// An update with a misspelled volume is refused until a label accepts it. It then notifies.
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

	remount := func(source, accept string) (refusal string) {
		return s.confirm(api.DockerUpdate, func(spec *swarm.ServiceSpec) {
			spec.TaskTemplate.ContainerSpec.Mounts[0].Source = source
			spec.TaskTemplate.ForceUpdate++
			spec.Labels = map[string]string{api.AcceptLabel: accept}
		})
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
	expect(t, "refusal of a restart", remount("data", ""), "")
	for accept, want := range map[string]string{
		"":             "label of the service: orch.accept=backups:data,empty:web",
		"backups:data": "label of the service: orch.accept=backups:data,empty:web",
		"true":         "There is no form that accepts all",
	} {
		if refusal := remount("dtaa", accept); !strings.HasSuffix(refusal, want) {
			t.Errorf("with the label %q: %s", accept, refusal)
		}
	}
	expect(t, "messages before the change", told(), []string(nil))

	expect(t, "refusal with the label", remount("dtaa", "backups:data, empty:web"), "")
	expect(t, "messages", told(), []string{"protection-ended: data no longer backed up", "protection-ended: web starts empty"})
}

// confirm sends a change of the service web as the leader takes it, and returns its refusal.
func (s *services) confirm(action api.DockerAction, edit func(*swarm.ServiceSpec)) string {
	s.t.Helper()
	shown := s.shown()
	edit(&shown.Spec)
	req := &api.DockerChange{Action: action, Object: "web", Version: api.Index(shown.Version.Index)}
	req.Spec, _ = json.Marshal(shown.Spec)
	consent, err := consentTo(s.Snapshot(), req)
	if err != nil {
		return err.Error()
	}
	newID := func() string { s.ids++; return fmt.Sprint("id", s.ids) }
	in := change.Input{Snapshot: s.Snapshot(), Now: s.now, NewID: newID, Consent: consent, Announcers: feature.List{notify.New(notify.Config{})}.Announcers()}
	if s.last, err = change.Make(in, serviceEdit(req, nil)); err != nil {
		s.t.Fatal(err)
	}
	if err := s.last.Refusal(); err != nil {
		return withLabelAdvice(err, api.KindService, consent).Error()
	}
	s.put(s.last.Changes...)
	return ""
}

// Programs that scale or roll back cannot answer a refusal. They get the lapse as a warning.
func TestScaleAndRollbackAreNotRefused(t *testing.T) {
	s := newServices(t)
	for _, name := range []string{"w1", "w2", "w3"} {
		s.put(api.Change{Node: &api.Node{
			ID: api.NodeID(name), Hostname: name, State: api.NodeReady, Availability: api.AvailabilityActive, Info: api.NodeInfo{EngineVersion: "28"},
		}})
	}
	expect(t, "refusal", s.create(`{'Name': 'web', 'TaskTemplate': {'ContainerSpec': {'Image': 'app'}}}`), "")
	attach := func(spec *swarm.ServiceSpec) {
		spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/uploads"}}
	}
	scale := func(spec *swarm.ServiceSpec) { spec.Mode.Replicated.Replicas = new(uint64(2)) }
	warns := func(text string) {
		t.Helper()
		if warnings := strings.Join(changedBy(s.last, nil).Warnings, "\n"); !strings.Contains(warnings, text) {
			t.Errorf("the warnings lack %q: %s", text, warnings)
		}
	}
	if refusal := s.confirm(api.DockerUpdate, func(spec *swarm.ServiceSpec) { attach(spec); scale(spec) }); !strings.HasSuffix(refusal, "orch.accept=split:data") {
		t.Errorf("an update that also scales: %s", refusal)
	}
	expect(t, "refusal of a mount", s.confirm(api.DockerUpdate, attach), "")
	expect(t, "refusal of its rollback", s.confirm(api.DockerRollback, func(*swarm.ServiceSpec) {}), "")
	warns("no volume at /uploads")
	expect(t, "refusal of a mount", s.confirm(api.DockerUpdate, attach), "")
	expect(t, "refusal of a scale", s.confirm(api.DockerUpdate, scale), "")
	warns("volume data is split")
}
