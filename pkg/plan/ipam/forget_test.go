package ipam

import (
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// If Plan brought back what Forget releases, the leader would commit without pause.
func TestForgottenAddressStaysReleased(t *testing.T) {
	addr := netip.MustParseAddr("10.128.0.8")
	spec := api.ServiceSpec{Name: "db", Mode: api.ModeReplicated, Replicas: 1}
	spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}
	task := func(id api.TaskID, node api.NodeID, state api.TaskState) *api.Task {
		made := &api.Task{ID: id, ServiceID: "db", Slot: 1, NodeID: node, Spec: spec.Task}
		made.Status.State, made.Endpoint = state, api.Endpoint{Addr: addr, State: api.EndpointGone}
		return made
	}
	snap := (&api.Snapshot{}).With([]api.Change{
		{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}},
		{Node: &api.Node{ID: "n1"}},
		{Service: &api.Service{ID: "db", Spec: spec, Kept: []api.KeptAddr{{Slot: 1, Addr: addr}}}},
		{Task: task("earlier", "n1", api.TaskFailed)},
		{Task: task("lost", "removed", api.TaskRunning)},
	})
	snap = snap.With(Forget(snap))
	changes, _ := Plan(snap)
	if kept := snap.With(changes).Services["db"].Kept; len(kept) > 0 {
		t.Errorf("the slot keeps %v", kept)
	}
}
