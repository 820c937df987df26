package recovery

import (
	"bytes"
	"crypto/rand"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/storage/backups"
)

// The saved state is of version 0.2, whose managers know no records.
func TestRehearsalSharesNothingWithTheRealCluster(t *testing.T) {
	real := &api.Cluster{ID: api.NewID(rand.Reader), GossipKey: api.NewGossipKey(rand.Reader), Authority: api.Authority{Certificate: []byte("real")}}
	real.WorkerToken, real.ManagerToken, real.OldGossipKey, real.Rotation = "w", "m", real.GossipKey, &api.Rotation{Next: real.Authority}
	pending := api.TaskStatus{State: api.TaskPending}
	saved := store.New()
	add := func(changes ...api.Change) {
		t.Helper()
		if err := amend(saved, func(*api.Snapshot) ([]api.Change, error) { return changes, nil }); err != nil {
			t.Fatal(err)
		}
	}
	add(api.Change{Cluster: real}, api.Change{Node: &api.Node{ID: "n1", Role: api.RoleManager}}, api.Change{Node: &api.Node{ID: "n2", Role: api.RoleWorker}},
		api.Change{Service: &api.Service{ID: "job", Spec: api.ServiceSpec{Name: "job", Mode: api.ModeReplicatedJob}}},
		api.Change{Service: &api.Service{ID: "web", Spec: api.ServiceSpec{Name: "web", Mode: api.ModeReplicated}}},
		api.Change{Task: &api.Task{ID: "of job", ServiceID: "job", Status: pending}}, api.Change{Task: &api.Task{ID: "of web", ServiceID: "web", Status: pending}})
	if _, err := planRehearsal(saved.Snapshot()); err != nil {
		t.Fatal(err)
	}
	add(api.Change{Record: &api.Record{Kind: network.FloatingKind, ID: "192.0.2.10", Shared: true, Value: []byte(`{"addr": "192.0.2.10"}`)}})
	if err := amend(saved, planRehearsal); err != nil {
		t.Fatal(err)
	}

	snap := saved.Snapshot()
	if diff := cmp.Diff([]any{0, []api.TaskID{"of web"}, []api.RecordKey{"rehearsal/rehearsal"}}, []any{len(snap.Nodes), api.SortedKeys(snap.Tasks), api.SortedKeys(snap.Records)}); diff != "" {
		t.Errorf("nodes, tasks and records (-want +got):\n%s", diff)
	}
	c := snap.Cluster
	for what, same := range map[string]bool{
		"a CA":         bytes.Equal(c.Authority.Certificate, real.Authority.Certificate) || c.Rotation != nil,
		"a gossip key": len(c.GossipRing()) != 1 || bytes.Equal(c.GossipKey, real.GossipKey),
		"a join token": c.WorkerToken == "w" || c.ManagerToken == "m",
	} {
		if same {
			t.Errorf("the rehearsal has %s of the real cluster", what)
		}
	}
}

// The daemon decides, so the default also holds for the Go API and for a command line of 0.6.0.
func TestRehearsalIsIsolatedUnlessOpened(t *testing.T) {
	for _, c := range []struct {
		req  api.RestoreRequest
		want bool
	}{
		{api.RestoreRequest{}, false},
		{api.RestoreRequest{Rehearse: true}, true},
		{api.RestoreRequest{Rehearse: true, AllowOutside: true}, false},
		{api.RestoreRequest{Rehearse: true, Isolate: true, AllowOutside: true}, true},
	} {
		saved := &Saved{Store: store.New(), from: backups.FromFile(time.Now())}
		if err := amend(saved.Store, func(*api.Snapshot) ([]api.Change, error) { return databaseInAPath(), nil }); err != nil {
			t.Fatal(err)
		}
		if _, err := saved.Prepare(t.Context(), backups.Config{}, &c.req); err != nil {
			t.Fatal(err)
		}
		if got := saved.Snapshot().IsIsolated(); got != c.want {
			t.Errorf("%+v: isolated is %v", c.req, got)
		}
	}
}
