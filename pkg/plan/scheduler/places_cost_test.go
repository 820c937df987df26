package scheduler

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// While half of the nodes are down, each plan looks at their slots again. It must not look at all nodes for each slot.
func TestLostSlotsShareOneSearch(t *testing.T) {
	allocations := func(nodes int) float64 {
		c := newCluster().service("web", func(s *api.Service) { s.Spec.Replicas, s.Spec.Placement.MaxReplicasPerNode = nodes, 1 })
		for i := range nodes {
			id := fmt.Sprint("n", i)
			c.Nodes[api.NodeID(id)] = &api.Node{ID: api.NodeID(id), State: api.NodeReady, Availability: api.AvailabilityActive}
			if i%2 == 0 {
				c.task(id, "web", i+1, id, nil)
				continue
			}
			c.node(id, func(n *api.Node) { n.State = api.NodeDown })
			c.task(id, "web", i+1, id, func(t *api.Task) { t.Status.State, t.Desired, t.Meta.Created = api.TaskOrphaned, api.DesiredRemove, 1 })
			c.task("next-"+id, "web", i+1, "", nil)
		}
		return testing.AllocsPerRun(1, func() { new(Scheduler).Plan(&c.Snapshot, now) })
	}
	if small, large := allocations(100), allocations(400); large > 6*small {
		t.Errorf("%.0f allocations with 100 nodes, and %.0f with 400", small, large)
	}
}
