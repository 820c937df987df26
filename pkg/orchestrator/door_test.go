package orchestrator_test

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The front door of a dead node keeps its address until the node returns. Other tasks lose theirs.
func TestLostFrontDoor(t *testing.T) {
	c := newCluster(2)
	c.service("door", func(s *api.ServiceSpec) { s.Mode, s.Task.Door = api.ModeGlobal, true })
	c.service("web", func(s *api.ServiceSpec) { s.Mode = api.ModeGlobal })
	c.settle(func() {})
	lost, first := node(1).ID, map[api.ServiceID]api.TaskID{}
	for _, task := range c.snap.Tasks {
		if task.NodeID == lost {
			first[task.ServiceID] = task.ID
		}
	}
	for _, step := range []struct {
		node api.NodeState
		door api.EndpointState
	}{{api.NodeDown, api.EndpointDraining}, {api.NodeReady, api.EndpointGone}} {
		c.changeNode(lost, func(n *api.Node) { n.State = step.node })
		if !c.settle(func() {}) {
			t.Fatal("the cluster does not settle")
		}
		door, web := c.snap.Tasks[first["door"]].Endpoint.State, c.snap.Tasks[first["web"]].Endpoint.State
		if door != step.door || web != api.EndpointGone {
			t.Errorf("the node is %s: the front door's endpoint is %s, the other one %s", step.node, door, web)
		}
	}
	if n := c.serving("door"); n != 2 {
		t.Errorf("%d front doors serve after the node's return", n)
	}
}
