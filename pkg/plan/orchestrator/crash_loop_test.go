package orchestrator_test

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

func TestCrashLoops(t *testing.T) {
	const failed, stopped = api.TaskFailed, api.TaskShutdown
	three := []api.TaskState{failed, failed, failed}
	for _, c := range []struct {
		name    string
		ends    []api.TaskState // of each of two slots, oldest first
		life    time.Duration   // of each task
		since   time.Duration   // the last end
		updated bool
		want    int
	}{
		{name: "two failures", ends: three[:2], life: time.Second},
		{name: "three failures", ends: three, life: time.Second, since: 59 * time.Second, want: 2},
		{name: "no image", ends: []api.TaskState{api.TaskRejected, api.TaskRejected, api.TaskRejected}, life: time.Second, want: 2},
		{name: "calm for a minute", ends: three, life: time.Second, since: 61 * time.Second},
		{name: "slow loop", ends: three, life: 4 * time.Minute, since: 11 * time.Minute, want: 2},
		{name: "slow loop is over", ends: three, life: 4 * time.Minute, since: 13 * time.Minute},
		{name: "rare failures", ends: three, life: time.Hour},
		{name: "restarted by a user", ends: []api.TaskState{failed, failed, stopped, failed}, life: time.Second},
		{name: "lost nodes", ends: []api.TaskState{api.TaskOrphaned, api.TaskOrphaned, api.TaskOrphaned}, life: time.Second},
		{name: "mended by an update", ends: three, life: time.Second, updated: true},
	} {
		svc := &api.Service{SpecVersion: 1, Spec: api.ServiceSpec{Replicas: 2, Restart: api.RestartPolicy{Condition: api.RestartAny}}}
		if c.updated {
			svc.SpecVersion++
		}
		var tasks []*api.Task
		at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		for _, state := range c.ends {
			for slot := 1; slot <= 2; slot++ {
				tasks = append(tasks, &api.Task{Slot: slot, SpecVersion: 1, Status: api.TaskStatus{State: state}, CreatedAt: at, EndedAt: at.Add(c.life)})
			}
			at = at.Add(c.life)
		}
		if got := orchestrator.CrashLoops(svc, tasks, at.Add(c.since)); got != c.want {
			t.Errorf("%s: %d slots in a crash loop, want %d", c.name, got, c.want)
		}
	}
}
