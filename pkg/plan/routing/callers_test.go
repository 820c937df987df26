package routing

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestCallers(t *testing.T) {
	addr := netip.MustParseAddr("10.0.0.8")
	for name, tt := range map[string]struct {
		service api.ServiceID // of the stopping task
		desired api.DesiredState
		state   api.TaskState
		node    api.NodeState
		absence api.Absence
		counts  bool
	}{
		"it serves":                  {"web", api.DesiredRun, api.TaskRunning, api.NodeReady, "", true},
		"it stops":                   {"web", api.DesiredStop, api.TaskRunning, api.NodeReady, "", true},
		"it has crashed":             {"web", api.DesiredRun, api.TaskFailed, api.NodeReady, "", false},
		"only its daemon is away":    {"web", api.DesiredRun, api.TaskOrphaned, api.NodeDown, api.AbsenceDaemon, true},
		"its daemon has returned":    {"web", api.DesiredRun, api.TaskOrphaned, api.NodeReady, "", true},
		"its machine is silent":      {"web", api.DesiredRun, api.TaskOrphaned, api.NodeDown, api.AbsenceMachine, false},
		"it was given up":            {"web", api.DesiredRemove, api.TaskOrphaned, api.NodeReady, "", false},
		"the service was removed":    {"gone", api.DesiredRun, api.TaskRunning, api.NodeReady, "", true},
		"the server of forward_auth": {"auth", api.DesiredRun, api.TaskRunning, api.NodeReady, "", false},
		"another with that alias":    {"auth2", api.DesiredRun, api.TaskRunning, api.NodeReady, "", true},
	} {
		view := doorView().With([]api.Change{
			{Node: &api.Node{ID: "n3", State: tt.node, Absence: tt.absence}},
			{Task: &api.Task{ // as other nodes see it: without its spec
				ID: "far", ServiceName: api.DoorServiceName, NodeID: "n3", Desired: tt.desired,
				Status: api.TaskStatus{State: tt.state}, Endpoint: api.Endpoint{Addr: addr},
			}},
		})
		var want []netip.Addr
		if tt.counts {
			want = append(want, addr)
		}
		if diff := cmp.Diff(want, Callers(view, &api.Task{ServiceID: tt.service}), plain); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
