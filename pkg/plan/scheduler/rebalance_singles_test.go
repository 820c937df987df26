package scheduler

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Of three single replicas on one node, one moves to an empty node, if their specs allow that.
func TestSingleMoves(t *testing.T) {
	mounts := func(m api.Mount) func(*api.ServiceSpec) {
		return func(s *api.ServiceSpec) { s.Task.Mounts = []api.Mount{m} }
	}
	for name, tt := range map[string]struct {
		edit  func(*api.ServiceSpec)
		moves int
	}{
		"start-first":        {func(*api.ServiceSpec) {}, 1},
		"a read-only path":   {mounts(api.Mount{Type: api.MountBind, Source: "/srv", ReadOnly: true}), 1},
		"a writable path":    {mounts(api.Mount{Type: api.MountBind, Source: "/srv"}), 0},
		"a shared volume":    {mounts(api.Mount{Type: api.MountVolume, Source: "files", Shared: true}), 0},
		"a read-only volume": {mounts(api.Mount{Type: api.MountVolume, Source: "files", ReadOnly: true}), 0},
		"stop-first":         {func(s *api.ServiceSpec) { s.Update.Order = api.StopFirst }, 0},
		"a singleton":        {func(s *api.ServiceSpec) { s.Task.Singleton = true }, 0},
		"a constraint": {func(s *api.ServiceSpec) {
			s.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: "n1"}}
		}, 0},
	} {
		var changes []api.Change
		for _, id := range []string{"n1", "n2"} {
			changes = append(changes, api.Change{Node: &api.Node{ID: api.NodeID(id), Hostname: id, State: api.NodeReady, Availability: api.AvailabilityActive}})
		}
		for _, id := range []string{"a", "b", "c"} {
			svc := &api.Service{ID: api.ServiceID(id), Spec: api.ServiceSpec{Name: id, Mode: api.ModeReplicated, Replicas: 1, Update: api.UpdateConfig{Order: api.StartFirst}}}
			tt.edit(&svc.Spec)
			changes = append(changes, api.Change{Service: svc}, api.Change{Task: &api.Task{
				Meta: api.Meta{Created: 1}, ID: api.TaskID(id), ServiceID: svc.ID, Slot: 1, NodeID: "n1", Spec: svc.Spec.Task,
				Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}, Endpoint: api.Endpoint{State: api.EndpointReady},
			}})
		}
		if moves := SingleMoves((&api.Snapshot{}).With(changes), time.Time{}); len(moves) != tt.moves {
			t.Errorf("%s: %d moves, want %d", name, len(moves), tt.moves)
		}
	}
}
