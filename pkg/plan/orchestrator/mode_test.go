package orchestrator_test

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A service keeps serving while its mode changes between replicated and global.
func TestChangeOfModeKeepsServing(t *testing.T) {
	for _, order := range []api.UpdateOrder{api.StopFirst, api.StartFirst} {
		c := newCluster(3)
		c.service("web", func(s *api.ServiceSpec) { s.Update.Order = order })
		c.settle(func() {})
		for _, step := range []struct {
			mode     api.Mode
			replicas int
			want     int
		}{{api.ModeGlobal, 0, 3}, {api.ModeReplicated, 2, 2}, {api.ModeGlobal, 0, 3}, {api.ModeReplicated, 5, 5}} {
			c.service("web", func(s *api.ServiceSpec) { s.Mode, s.Replicas = step.mode, step.replicas })
			settled := c.settle(func() {
				if c.serving("web") == 0 {
					t.Fatalf("%s, to %s: nothing serves", order, step.mode)
				}
			})
			if n, u := c.serving("web"), c.snap.Services["web"].Update; !settled || n != step.want || u.State != api.UpdateCompleted {
				t.Errorf("%s, to %s: settled %v, %d tasks serve, the update is %s: %s", order, step.mode, settled, n, u.State, u.Message)
			}
		}
	}
}

// This also holds if a node has no room for two of its tasks.
func TestChangeOfModeWithoutRoom(t *testing.T) {
	c := newCluster(2)
	for _, id := range []api.NodeID{"n0", "n1"} {
		c.changeNode(id, func(n *api.Node) { n.Info.MemoryBytes = 1000 })
	}
	c.service("web", func(s *api.ServiceSpec) { s.Replicas, s.Task.Reservations.MemoryBytes = 2, 600 })
	c.settle(func() {})
	for _, mode := range []api.Mode{api.ModeGlobal, api.ModeReplicated} {
		c.service("web", func(s *api.ServiceSpec) { s.Mode = mode })
		settled := c.settle(func() {
			if c.serving("web") == 0 {
				t.Fatalf("to %s: nothing serves", mode)
			}
		})
		if n, u := c.serving("web"), c.snap.Services["web"].Update; !settled || n != 2 || u.State != api.UpdateCompleted {
			t.Errorf("to %s: settled %v, %d tasks serve, the update is %s: %s", mode, settled, n, u.State, u.Message)
		}
	}
}
