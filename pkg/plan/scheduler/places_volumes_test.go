package scheduler

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A slot whose volume has moved cannot return to its last node, so it keeps no place there.
func TestSlotKeepsNoPlaceAwayFromItsVolume(t *testing.T) {
	perSlot := func(t *api.Task) {
		t.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data-{{.Task.Slot}}", Target: "/data"}}
	}
	ended := func(t *api.Task) { t.Status.State, t.Desired, t.Meta.Created = api.TaskShutdown, api.DesiredRemove, 1 }
	next := func(t *api.Task) { perSlot(t); t.Meta.Created = 9 }
	moved := func(first, second api.NodeID) *cluster {
		c := newCluster("a", "b", "c").
			node("c", func(n *api.Node) { n.State = api.NodeDown }).
			service("db", func(s *api.Service) {
				s.Spec.Replicas = 2
				s.Spec.Placement.MaxReplicasPerNode = 1
				s.Spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data-{{.Task.Slot}}", Target: "/data"}}
			}).
			task("old1", "db", 1, "a", ended).task("old2", "db", 2, "b", ended).
			task("1", "db", 1, "", next).task("2", "db", 2, "", next)
		c.Cluster = &api.Cluster{Volumes: []api.VolumeCopy{{Volume: "data-1", Node: first}, {Volume: "data-2", Node: second}}}
		return c
	}
	t.Run("the volumes have swapped nodes", func(t *testing.T) {
		check(t, moved("b", "a"), map[string]string{"1": "b", "2": "a"})
	})
	t.Run("the other slot has no node", func(t *testing.T) {
		check(t, moved("b", "c"), map[string]string{"1": "b", "2": "no suitable node: 1 not ready, 2 without the volume data-2, which is on host-c (away)"})
	})
}
