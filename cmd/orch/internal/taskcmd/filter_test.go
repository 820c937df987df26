package taskcmd

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

// Each key compares the field that it is named after.
func TestFilterKeys(t *testing.T) {
	tasks := []api.TaskEntry{
		{Task: api.Task{ID: "a1", NodeID: "x1", ServiceName: "blog_web", Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}, NodeName: "n1"},
		{Task: api.Task{ID: "b2", NodeID: "y2", ServiceName: "shop_web", Slot: 1, Desired: api.DesiredStop, Status: api.TaskStatus{State: api.TaskFailed}}, NodeName: "n10"},
	}
	cmdtest.OnlyFirst(t, taskFilters, tasks, "name=blog_web.n1", "id=a", "node=n1", "node=x1", "desired-state=run", "desired-state=running", "state=running", "service=blog_web")
	slices.Reverse(tasks)
	cmdtest.OnlyFirst(t, taskFilters, tasks, "desired-state=stop", "desired-state=shutdown")
}
