package notify

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// The deploy's own changes have the message, so any later leader finds it in the queue.
func TestLapseIsQueuedWithItsDeploy(t *testing.T) {
	snap := (&api.Snapshot{}).With([]api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}})
	commit := func(changes []api.Change, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		snap = snap.With(changes)
	}
	for name, kind := range map[string]api.NotifyType{"team": api.NotifyWebhook, "pulse": api.NotifyHeartbeat} {
		commit(targetRecords.Put(snap, name, &send.Target{NotifySettings: api.NotifySettings{Type: kind}}))
		commit(queueRecords.Put(snap, name, &queue{}))
	}
	deploy := func(backups ...api.BackupPolicy) {
		t.Helper()
		spec := api.ServiceSpec{Name: "shop_web", Mode: api.ModeReplicated, Replicas: 1, Backups: backups}
		spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/data"}}
		in := change.Input{Snapshot: snap, Now: t0, By: api.Author{User: "ci"}, NewID: func() string { return "id" }, Announcers: feature.List{New(Config{})}.Announcers()}
		plan, err := change.Make(in, change.Deploy{DeployRequest: &api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{spec}}})
		if err != nil {
			t.Fatal(err)
		}
		commit(plan.Changes, nil)
	}
	deploy(api.BackupPolicy{Volume: "shop_data", Store: "offsite", Every: time.Hour, Keep: 24 * time.Hour})
	deploy()
	deploy()

	told := news.Message{
		ID: "id", Time: t0, Event: news.ProtectionEnded, Stack: "shop",
		Title: "a change of stack shop has ended a protection", Note: "The change was made by ci.",
		Items: []news.Item{{
			Kind: api.KindVolume, Name: "shop_data", State: "no longer backed up",
			Why: "no service has it with x-orch.backup any more",
			Do:  "Is a compose file missing, or the key? Deploy all files to go on with the backups. Those made so far stay in the store offsite",
		}},
	}
	for name, want := range map[string][]news.Message{"team": {told}, "pulse": nil} {
		q, err := readQueue(snap, name)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, q.Messages); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
