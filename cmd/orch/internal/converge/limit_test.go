package converge

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestStopTime(t *testing.T) {
	minute := func(n int) time.Time { return time.Unix(int64(60*n), 0) }
	task := func(service string, modified api.Index, from, until time.Time) api.TaskEntry {
		t := api.Task{Meta: api.Meta{Modified: modified}, ServiceName: service, DrainingSince: from, EndedAt: until, Spec: api.TaskSpec{StopGrace: 10 * time.Minute}}
		t.Status.State = api.TaskShutdown
		if until.IsZero() {
			t.Status.State = api.TaskRunning
		}
		return api.TaskEntry{Task: t}
	}
	tasks := []api.TaskEntry{
		task("web", 3, minute(1), minute(9)),     // before the change
		task("other", 8, minute(10), minute(19)), // of another service
		task("web", 8, minute(20), minute(23)),   // 3 minutes
		task("web", 8, minute(22), minute(24)),   // 1 more
		task("web", 9, minute(30), time.Time{}),  // may take 10
		task("web", 9, time.Time{}, time.Time{}), // serves
	}
	if got := GoalOf(7, api.AimChanged, "web").stopTime(tasks); got != 14*time.Minute {
		t.Errorf("the limit grows by %v", got)
	}
}
