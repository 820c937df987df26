package orchestrator_test

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The front door of a dead node keeps its address until the node returns, also if it cannot go on then.
// A replaced task of another service loses its address.
func TestLostFrontDoor(t *testing.T) {
	mounting := func(source string) func(*api.ServiceSpec) {
		return func(s *api.ServiceSpec) {
			s.Mode, s.Task.Door = api.ModeGlobal, true
			s.Task.Mounts = []api.Mount{{Type: api.MountBind, Source: source, Target: "/data", ReadOnly: true}}
		}
	}
	for name, tt := range map[string]struct {
		meanwhile   func(*api.ServiceSpec)
		afterReturn api.EndpointState
	}{
		"it goes on":     {nil, api.EndpointReady},
		"it is given up": {mounting("/new"), api.EndpointGone},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(2)
			c.service("door", mounting("/old"))
			c.service("web", func(s *api.ServiceSpec) { s.Replicas = 2 })
			c.rest(t)
			lost, first := node(1).ID, map[api.ServiceID]api.TaskID{}
			for _, task := range c.snap.Tasks {
				if task.NodeID == lost {
					first[task.ServiceID] = task.ID
				}
			}
			want := func(when string, state api.EndpointState) {
				t.Helper()
				c.rest(t)
				door, web := c.snap.Tasks[first["door"]].Endpoint.State, c.snap.Tasks[first["web"]].Endpoint.State
				if door != state || web != api.EndpointGone {
					t.Errorf("%s: the front door's endpoint is %s, the other one %s", when, door, web)
				}
			}
			c.changeNode(lost, func(n *api.Node) { n.State = api.NodeDown })
			want("the node is dead", api.EndpointDraining)
			c.service("door", tt.meanwhile)
			want("the node is still dead", api.EndpointDraining)
			c.changeNode(lost, isBack)
			want("the node is back", tt.afterReturn)
			if n := c.serving("door"); n != 2 {
				t.Errorf("%d front doors serve after the node's return", n)
			}
		})
	}
}
