package orchestrator_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// work runs the cluster second by second. Each task takes a second for each step of its start, and exits with
// code 0 when it has been ready for life, unless its image is "lasting". With old, the nodes do not say how long it has run.
func (c *cluster) work(seconds int, life time.Duration, old bool) {
	for range seconds {
		c.now = c.now.Add(time.Second)
		for _, t := range api.Sorted(c.snap.Tasks) {
			status, news := c.next(t)
			if !news && status.State == api.TaskRunning && t.Spec.Image != "lasting" && !t.ReadySince.IsZero() && c.now.Sub(t.ReadySince) >= life {
				if status.State, news = api.TaskComplete, true; !old {
					status.Ran = life
				}
			}
			if news {
				c.report(t.ID, status)
			}
		}
		for c.step() {
			c.ackAll()
		}
	}
}

func TestWorkerThatExitsOnPurpose(t *testing.T) {
	type outcome struct {
		Delay  time.Duration // of the newest task
		Loops  int
		GaveUp bool
	}
	delay := func(d time.Duration) func(*api.ServiceSpec) {
		return func(s *api.ServiceSpec) { s.Restart.SetDelay(d) }
	}
	oneAttempt := func(s *api.ServiceSpec) { s.Restart.MaxAttempts = 1 }
	for name, tc := range map[string]struct {
		spec func(*api.ServiceSpec)
		life time.Duration
		old  bool
		want outcome
	}{
		"at once":              {life: 10 * time.Second},
		"on older nodes":       {life: 10 * time.Second, old: true},
		"global":               {spec: func(s *api.ServiceSpec) { s.Mode = api.ModeGlobal }, life: 10 * time.Second},
		"a delay":              {spec: delay(20 * time.Second), life: 10 * time.Second, want: outcome{Delay: 20 * time.Second}},
		"the default as delay": {spec: delay(5 * time.Second), life: 10 * time.Second, want: outcome{Delay: 5 * time.Second}},
		"uses no attempts":     {spec: oneAttempt, life: 10 * time.Second},
		"too early":            {life: 8 * time.Second, want: outcome{Delay: 5 * time.Second, Loops: 1}},
		"too early, limited":   {spec: oneAttempt, life: 8 * time.Second, want: outcome{GaveUp: true}},
	} {
		c := newCluster(1)
		c.service("worker", tc.spec)
		c.work(200, tc.life, tc.old)
		svc, tasks := c.snap.Services["worker"], api.Sorted(c.snap.Tasks)
		got := outcome{Loops: orchestrator.CrashLoops(svc, tasks, c.now)}
		completed, gaveUp := orchestrator.Ended(c.snap, svc, tasks)
		if last := tasks[len(tasks)-1]; !last.NotBefore.IsZero() {
			got.Delay = last.NotBefore.Sub(last.CreatedAt)
		}
		got.GaveUp = gaveUp || completed > 0
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// An update of workers takes the time of its rules, although no task lives that long.
func TestUpdateOfWorkers(t *testing.T) {
	const life, long = 10 * time.Second, 120
	for name, rules := range map[string]func(*api.ServiceSpec){
		"monitor": func(s *api.ServiceSpec) { s.Update.Monitor, s.Update.Parallelism = long*time.Second, 0 },
		"delay": func(s *api.ServiceSpec) {
			s.Update.Delay, s.Update.Parallelism, s.Task.Image = long*time.Second, 3, "lasting"
		},
		"canary":        func(s *api.ServiceSpec) { s.Canary = &api.Canary{Wait: long * time.Second} },
		"restart delay": func(s *api.ServiceSpec) { s.Update.Monitor = long * time.Second; s.Restart.SetDelay(47 * time.Second) },
	} {
		c := newCluster(2)
		c.service("worker", func(s *api.ServiceSpec) { s.Replicas, s.Update.FailureAction = 6, api.FailureRollback; rules(s) })
		c.work(5, life, false)
		c.service("worker", toV2)
		c.work(long, life, false)
		if u := c.snap.Services["worker"].Update; u.State != api.UpdateRunning {
			t.Errorf("%s: too early: %+v", name, u)
		}
		c.work(long, life, false)
		svc := c.snap.Services["worker"]
		if left := orchestrator.MonitorLeft(svc, find.Tasks(c.snap, svc.ID), c.now); svc.Update.State != api.UpdateCompleted || svc.Update.Message != "" || left > 0 {
			t.Errorf("%s: %+v, monitored for another %v", name, svc.Update, left)
		}
	}
}

// A task that never passes its check has not worked, however long it has run.
func TestExitBeforeReady(t *testing.T) {
	for name, tc := range map[string]struct {
		spec api.ServiceSpec
		want bool
	}{
		"no check":       {want: true},
		"health check":   {spec: api.ServiceSpec{Task: api.TaskSpec{Health: &api.Healthcheck{Test: []string{"CMD", "false"}}}}},
		"published port": {spec: api.ServiceSpec{Ports: []api.Port{{Target: 80}}}},
	} {
		tc.spec.Restart.Condition = api.RestartAny
		ended := api.Task{Spec: tc.spec.Task, Status: api.TaskStatus{State: api.TaskComplete, Ran: time.Minute}}
		if got := ended.EndedOnPurpose(&api.Service{Spec: tc.spec}); got != tc.want {
			t.Errorf("%s: ended on purpose: %v", name, got)
		}
	}
}
