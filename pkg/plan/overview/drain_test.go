package overview_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func TestDrainOf(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ready := api.Endpoint{State: api.EndpointReady}
	serving := api.Task{NodeID: "n1", Desired: api.DesiredRun, ReadySince: at, Endpoint: ready, Status: api.TaskStatus{State: api.TaskRunning}}
	moved := api.Task{
		NodeID: "n1", Desired: api.DesiredRemove, Reason: "node n1 is drained", ReadySince: at, DrainingSince: at.Add(time.Hour),
		Status: api.TaskStatus{State: api.TaskShutdown, Removed: true},
	}
	starting := api.Task{NodeID: "n2", Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskStarting}}
	failed := api.Task{NodeID: "n2", Desired: api.DesiredRemove, Status: api.TaskStatus{State: api.TaskFailed, Message: "exit code 3", Removed: true}}
	refused := api.Task{Desired: api.DesiredRun, Reason: api.ReasonNoNode.Text("1 drained"), Status: api.TaskStatus{State: api.TaskPending}}
	elsewhere, updated, withData, neverReady := serving, moved, moved, moved
	elsewhere.NodeID = "n2"
	updated.Reason = api.ReasonUpdated.Text()
	withData.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data"}}
	neverReady.ReadySince, neverReady.DrainingSince = time.Time{}, time.Time{}

	const fails = "web.1 is not ready on another node: exit code 3 (see `orch why web.1`)"
	for name, tt := range map[string]struct {
		tasks  []api.Task // of one slot, oldest first
		since  api.Index
		waited time.Duration
		want   string
	}{
		"not begun":           {tasks: []api.Task{serving}, waited: time.Hour, want: "waits"},
		"no successor yet":    {tasks: []api.Task{moved}, want: "waits"},
		"successor starts":    {tasks: []api.Task{moved, starting}, want: "waits"},
		"successor is ready":  {tasks: []api.Task{moved, failed, elsewhere}, want: "complete"},
		"one failure":         {tasks: []api.Task{moved, failed, starting}, want: "waits"},
		"three failures":      {tasks: []api.Task{moved, failed, failed, failed, starting}, want: fails},
		"start-first fails":   {tasks: []api.Task{serving, failed, failed, failed, starting}, want: fails},
		"an earlier drain":    {tasks: []api.Task{serving, failed, failed, failed, starting}, since: 4, want: "waits"},
		"an update has begun": {tasks: []api.Task{updated, failed, failed, failed}, want: "complete"},
		"data stays":          {tasks: []api.Task{withData, refused}, want: "complete"},
		"broken before":       {tasks: []api.Task{failed, neverReady, failed, failed, failed}, want: "complete, with a warning"},
		"no node": {
			tasks: []api.Task{moved, refused}, waited: time.Minute,
			want: "web.1 is not ready on another node: no suitable node: 1 drained, after 30s (see `orch why web.1`)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			web := api.Service{ID: "web", Spec: api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, Replicas: 1}}
			var tasks []api.TaskEntry
			for i, task := range tt.tasks {
				task.ID, task.Meta.Created = api.TaskID(fmt.Sprint(i)), api.Index(i+1)
				task.ServiceID, task.ServiceName, task.Slot = web.ID, "web", 1
				tasks = append(tasks, api.TaskEntry{Task: task})
			}
			drain := overview.DrainOf("n1", tt.since, tasks, []api.ServiceEntry{{Service: web}})
			got := "waits"
			if err := drain.Failure(tt.waited); err != nil {
				got = err.Error()
			} else if drain.IsComplete() {
				got = "complete"
			}
			if len(drain.Warnings) > 0 {
				got += ", with a warning"
			}
			if got != tt.want {
				t.Errorf("%s, want %s", got, tt.want)
			}
		})
	}
}
