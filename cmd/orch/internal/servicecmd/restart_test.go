package servicecmd

import (
	"context"
	"fmt"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// With start-first, the cluster keeps a task whose replacement fails. The service then runs, but the restart has failed.
func TestRestartOfTaskThatStays(t *testing.T) {
	const restarted = 10
	task := func(created api.Index, state api.TaskState, message string) api.TaskEntry {
		return api.TaskEntry{Task: api.Task{
			Meta: api.Meta{Created: created, Modified: restarted + 2}, ServiceName: "web", Slot: 1, Status: api.TaskStatus{State: state, Message: message},
		}}
	}
	for want, tasks := range map[string][]api.TaskEntry{
		"<nil>": {task(11, api.TaskRunning, ""), task(5, api.TaskShutdown, "")},
		"web.1 was not restarted, and keeps running: its replacement has ended: exited with code 1": {
			task(5, api.TaskRunning, ""), task(11, api.TaskFailed, "exited with code 1"),
		},
	} {
		mux := rpc.NewMux()
		rpc.Serve(mux, api.CallRestart, func(context.Context, *api.RestartRequest) (*api.RestartResponse, error) {
			return &api.RestartResponse{Index: restarted, Services: []api.RestartedService{{Name: "web", Tasks: []string{"web.1"}}}}, nil
		})
		rpc.ServeStream(mux, api.CallWatchStack, func(_ context.Context, _ *api.StackRequest, send func(*api.StackStatus) error) error {
			return send(&api.StackStatus{Index: restarted + 2, Services: []api.ServiceStatus{{Name: "web", Desired: 1, Running: 1, UpToDate: 1, Converged: true}}})
		})
		rpc.Serve(mux, api.CallTasks, func(context.Context, *api.TasksRequest) (*api.TaskList, error) {
			return &api.TaskList{Tasks: tasks}, nil
		})
		if _, err := orch.Output("--host", "unix://"+clitest.ServeLocal(t, mux), "restart", "web.1"); fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
