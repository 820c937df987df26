package orchestrator_test

import (
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// migrating returns a cluster in an update to v2. The service web has the order stop-first and
// depends on the completion of the service migrate. With act as the agents' reports, the new task
// of migrate never ends.
func migrating(action api.FailureAction) (c *cluster, act func(*api.Task) (api.TaskStatus, bool)) {
	c = newCluster(2)
	deploy := func(image string) {
		c.service("migrate", func(s *api.ServiceSpec) { s.Task.Image, s.Restart.Condition = image, api.RestartOnFailure })
		c.service("web", func(s *api.ServiceSpec) {
			s.Task.Image, s.Replicas, s.Update.Parallelism = image, 2, 2
			s.Update.FailureAction, s.ProgressDeadline = action, time.Minute
			s.DependsOn = []api.Dependency{{Service: "blog_migrate", Condition: api.DependencyCompleted}}
		})
	}
	act = func(t *api.Task) (api.TaskStatus, bool) {
		if t.ServiceID == "migrate" && t.Status.State == api.TaskRunning {
			return api.TaskStatus{State: api.TaskComplete}, t.Spec.Image == "v1"
		}
		return c.next(t)
	}
	deploy("v1")
	c.settleWith(func() {}, act)
	c.now = c.now.Add(time.Hour)
	deploy("v2")
	return c, act
}

// With stop-first, no task stops while its successor would wait for a dependency.
func TestStopFirstWaitsForDependency(t *testing.T) {
	c, act := migrating(api.FailurePause)
	serve := func(want int) {
		t.Helper()
		if n := c.serving("web"); n != want {
			t.Fatalf("%d tasks serve, want %d", n, want)
		}
	}
	c.settleWith(func() { serve(2) }, act)
	c.settle(func() {}) // running tasks keep running
	for _, task := range api.Sorted(c.snap.Tasks) {
		if task.ServiceID == "migrate" && task.Status.State == api.TaskRunning {
			c.report(task.ID, api.TaskStatus{State: api.TaskComplete})
		}
	}
	c.settle(func() {})
	serve(2)
	if u := c.snap.Services["web"].Update; u.State != api.UpdateCompleted {
		t.Errorf("the update is %s: %s", u.State, u.Message)
	}
	for _, task := range c.snap.Tasks {
		if !task.Status.State.Terminal() && task.Spec.Image != "v2" {
			t.Errorf("%s runs %s", task.ID, task.Spec.Image)
		}
	}
}

// A rollback passes dependencies, but the tasks of the version that it ends must not. They exist if the mode changes with start-first.
func TestRollbackFreesNoWaitingTask(t *testing.T) {
	c, act := migrating(api.FailureRollback)
	c.service("web", func(s *api.ServiceSpec) { s.Mode, s.Replicas, s.Update.Order = api.ModeGlobal, 0, api.StartFirst })
	noneIsPlaced := func() {
		for _, task := range c.snap.Tasks {
			if task.ServiceID == "web" && task.Spec.Image == "v2" && task.Status.State != api.TaskPending {
				t.Fatalf("%s is %s without its migration", task.ID, task.Status.State)
			}
		}
	}
	for range 12 {
		c.settleWith(noneIsPlaced, act)
		c.now = c.now.Add(30 * time.Second)
	}
	if u := c.snap.Services["web"].Update; !u.IsRollback() {
		t.Errorf("the update is %s: %s", u.State, u.Message)
	}
}

// If the dependency takes too long, the update fails and no task stops.
func TestStopFirstDependencyTimeout(t *testing.T) {
	for action, state := range map[api.FailureAction]api.UpdateState{
		api.FailurePause: api.UpdatePaused, api.FailureRollback: api.RollbackComplete, api.FailureContinue: api.UpdateCompleted,
	} {
		c, act := migrating(action)
		for range 12 {
			c.settleWith(func() {}, act)
			if n := c.serving("web"); n != 2 {
				t.Fatalf("%s: %d tasks serve", action, n)
			}
			c.now = c.now.Add(10 * time.Second)
		}
		if u := c.snap.Services["web"].Update; u.State != state || !strings.Contains(u.Message, "waits for blog_migrate to complete") {
			t.Errorf("%s: %s, %q", action, u.State, u.Message)
		}
	}
}

// A WebSocket may keep a dependency's old task for longer than the deadline of the services that wait for it.
func TestSlowStopOfADependency(t *testing.T) {
	const grace = time.Hour
	for name, tt := range map[string]struct {
		stops time.Duration
		want  api.UpdateState
	}{
		"within its grace period": {grace - time.Minute, api.UpdateCompleted},
		"it hangs":                {3 * grace, api.UpdatePaused},
	} {
		c := newCluster(2)
		deploy := func(image string) {
			c.service("calls", func(s *api.ServiceSpec) { s.Task.Image, s.Task.StopGrace = image, grace })
			for _, pair := range [][2]string{{"web", "blog_calls"}, {"proxy", "blog_web"}} {
				c.service(pair[0], func(s *api.ServiceSpec) {
					s.Task.Image, s.Update.FailureAction = image, api.FailurePause
					s.DependsOn = []api.Dependency{{Service: pair[1], Condition: api.DependencyStarted}}
				})
			}
		}
		deploy("v1")
		c.settle(func() {})
		deploy("v2")
		stopped := c.now.Add(tt.stops)
		act := func(t *api.Task) (api.TaskStatus, bool) {
			if t.ServiceID == "calls" && t.Desired == api.DesiredStop && c.now.Before(stopped) {
				return t.Status, false
			}
			return c.next(t)
		}
		for end := c.now.Add(2 * grace); c.now.Before(end); c.now = c.now.Add(time.Minute) {
			c.settleWith(func() {}, act)
		}
		for _, id := range []api.ServiceID{"web", "proxy"} {
			if u := c.snap.Services[id].Update; u.State != tt.want {
				t.Errorf("%s: the update of %s is %s (%s), want %s", name, id, u.State, u.Message, tt.want)
			}
		}
	}
}
