package agents

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestHasBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		third api.Task
		want  bool
	}{
		"is created":             {api.Task{Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskPreparing}}, true},
		"is removed":             {api.Task{Desired: api.DesiredRemove, Status: api.TaskStatus{State: api.TaskShutdown}}, true},
		"was removed":            {api.Task{Desired: api.DesiredRemove, Status: api.TaskStatus{State: api.TaskShutdown, Removed: true}}, false},
		"waits for a dependency": {api.Task{Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskPending}}, false},
		"is not healthy yet":     {api.Task{Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskStarting}}, false},
	} {
		created := &api.Task{Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskPreparing}}
		if got := hasBacklog([]*api.Task{created, created, &c.third}); got != c.want {
			t.Errorf("a third task %s: %v", name, got)
		}
	}
}
