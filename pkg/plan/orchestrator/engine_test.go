package orchestrator_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// on counts the tasks on a node that have not ended.
func (c *cluster) on(id api.NodeID) (n int) {
	for _, t := range c.snap.Tasks {
		if t.NodeID == id && !t.Status.State.Terminal() {
			n++
		}
	}
	return n
}

// Tasks keep running while the container engine does not answer. The node gets no new ones. A drain
// moves its tasks. The node gets tasks again once the engine answers.
func TestSilentEngine(t *testing.T) {
	for _, order := range []api.UpdateOrder{api.StopFirst, api.StartFirst} {
		t.Run(string(order), func(t *testing.T) {
			c := newCluster(3)
			settle := func(what string, running, here int) {
				t.Helper()
				if !c.settle(func() {}) {
					t.Fatalf("%s: the cluster does not settle", what)
				}
				if diff := cmp.Diff([]int{running, here}, []int{c.serving("web"), c.on("n0")}); diff != "" {
					t.Fatalf("%s: serving tasks, and tasks on the node (-want +got):\n%s", what, diff)
				}
			}
			scale := func(n int) {
				c.service("web", func(s *api.ServiceSpec) {
					s.Replicas, s.Update.Order, s.Task.StopGrace = n, order, 10*time.Second
				})
			}
			scale(3)
			settle("deployed", 3, 1)

			c.changeNode("n0", func(n *api.Node) { n.Info.EngineSilent = true })
			settle("the engine does not answer", 3, 1)
			scale(7)
			settle("scaled up", 7, 1)

			c.changeNode("n0", func(n *api.Node) { n.Availability = api.AvailabilityDrain })
			drained := c.now
			settle("drained", 7, 0)
			if took := c.now.Sub(drained); took != 10*time.Second {
				t.Errorf("the task counted as lost after %v, want 10 s for its connections", took)
			}

			c.changeNode("n0", func(n *api.Node) { n.Availability, n.Info.EngineSilent = api.AvailabilityActive, false })
			scale(9)
			settle("the engine answers", 9, 2)
		})
	}
}

// A task may be assigned to a node just before its engine is reported as silent. It moves to
// another node. A singleton does not, because it may run.
func TestSilentEngineBeforeStart(t *testing.T) {
	for _, singleton := range []bool{false, true} {
		c := newCluster(2)
		c.service("web", func(s *api.ServiceSpec) { s.Task.Singleton = singleton })
		for c.on("n0")+c.on("n1") == 0 {
			c.step()
		}
		for c.step() {
		}
		var at api.NodeID
		for _, task := range c.snap.Tasks {
			at = task.NodeID
		}
		c.changeNode(at, func(n *api.Node) { n.Info.EngineSilent = true })
		if !c.settle(func() {}) {
			t.Fatal("the cluster does not settle")
		}
		if want := map[bool]int{false: 1, true: 0}[singleton]; c.serving("web") != want {
			t.Errorf("singleton: %v: %d tasks serve, want %d", singleton, c.serving("web"), want)
		}
	}
}
