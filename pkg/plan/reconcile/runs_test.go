package reconcile

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The task of `orch run` is removed some time after its end, or if it never starts. Others stay.
func TestEndedRuns(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		state    api.TaskState
		age      time.Duration
		attended bool
		removed  bool
	}{
		"just ended": {api.TaskComplete, time.Second, true, false}, "ended": {api.TaskFailed, 2 * runKept, true, true}, "other job": {api.TaskComplete, 2 * runUnused, false, false},
		"running": {api.TaskRunning, 2 * runUnused, true, false}, "waiting": {api.TaskPending, 2 * runKept, true, false}, "forgotten": {api.TaskPending, 2 * runUnused, true, true},
	} {
		task := &api.Task{ID: "t", ServiceID: "s", CreatedAt: now.Add(-c.age), Status: api.TaskStatus{State: c.state}}
		if c.state.Terminal() {
			task.EndedAt = now.Add(-c.age)
		}
		if c.attended {
			task.Spec.Attended = &api.Attended{}
		}
		snap := (&api.Snapshot{}).With([]api.Change{{Service: &api.Service{ID: "s"}}, {Task: task}})
		if got := len(endedRuns(snap, now)) == 1; got != c.removed {
			t.Errorf("%s: removed is %v", name, got)
		}
	}
}
