package webpages

import (
	"context"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestNodeIsDrainedWhenItsTasksAreReadyElsewhere(t *testing.T) {
	at := time.Unix(1, 0)
	web := api.Service{ID: "web", Spec: api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, Replicas: 1}}
	moved := api.Task{
		ID: "old", ServiceID: "web", ServiceName: "web", Slot: 1, NodeID: "n1", Desired: api.DesiredRemove, Reason: "node n1 is drained",
		ReadySince: at, DrainingSince: at.Add(time.Hour), Status: api.TaskStatus{State: api.TaskShutdown, Removed: true},
	}
	starting := api.Task{ID: "new", ServiceID: "web", ServiceName: "web", Slot: 1, NodeID: "n2", Desired: api.DesiredRun}
	moved.Meta.Created, starting.Meta.Created = 1, 2
	starting.Status.State = api.TaskStarting
	ready := starting
	ready.Status.State = api.TaskRunning
	ready.Endpoint.State = api.EndpointReady
	ready.ReadySince = at.Add(time.Hour)

	for want, successor := range map[string]api.Task{"draining": starting, "drained": ready} {
		leader := rpc.NewMux()
		rpc.Serve(leader, api.CallTasks, func(context.Context, *api.TasksRequest) (*api.TaskList, error) {
			return &api.TaskList{Tasks: []api.TaskEntry{{Task: moved}, {Task: successor}}}, nil
		})
		v := &visit{ctx: t.Context(), client: rpc.NewHandlerClient(leader)}
		v.Usage = &api.ClusterUsage{}
		v.Services = []api.ServiceEntry{{Service: web}}
		node := api.NodeEntry{Node: api.Node{ID: "n1", Hostname: "n1", State: api.NodeReady, Availability: api.AvailabilityDrain}}
		if row := v.nodeRow(&node); row.Summary != want {
			t.Errorf("with a successor that is %s, the node is %s (%s)", successor.Status.State, row.Summary, row.Note)
		}
	}
}
