package addresses

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestDrainDelaysHandover(t *testing.T) {
	for _, tt := range []struct {
		what  string
		node  api.NodeID
		state api.EndpointState
		want  time.Duration
	}{
		{"the tasks have moved", "b", api.EndpointReady, calmTime},
		{"a task finishes its requests", "a", api.EndpointDraining, calmTime},
		{"a task stays", "a", api.EndpointReady, drainLimit},
		{"a successor never gets ready", "b", "", drainLimit},
	} {
		task := &api.Task{NodeID: tt.node, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}
		if task.Endpoint.State = tt.state; tt.state == api.EndpointDraining {
			task.Desired = api.DesiredStop
		}
		view := &api.Snapshot{
			Nodes: map[api.NodeID]*api.Node{"a": {Availability: api.AvailabilityDrain}, "b": {}},
			Tasks: map[api.TaskID]*api.Task{"1": task},
		}
		var d drain
		var waited time.Duration
		for start := time.Now(); waited < time.Minute && d.delays(view, "a", start.Add(waited)); {
			waited += tick
		}
		if waited != tt.want {
			t.Errorf("%s: the handover began after %v, want %v", tt.what, waited, tt.want)
		}
		if d.delays(view, "b", time.Now()) {
			t.Errorf("%s: an active node waits", tt.what)
		}
	}
}
