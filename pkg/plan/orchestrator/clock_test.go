package orchestrator_test

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// After the leader's clock was set back, or with a new leader whose clock is behind, plans do not
// wait until the clock has caught up.
func TestClockSetBack(t *testing.T) {
	const far, soon = 5 * time.Hour, 10 * time.Minute
	begin := func() *cluster {
		c := newCluster(1)
		c.service("web", func(s *api.ServiceSpec) {
			s.Replicas = 2
			s.Update = api.UpdateConfig{Parallelism: 1, Order: api.StopFirst, Monitor: 5 * time.Second, Delay: 5 * time.Second, FailureAction: api.FailurePause}
		})
		c.settle(func() {})
		return c
	}
	settle := func(t *testing.T, c *cluster, next func(*api.Task) (api.TaskStatus, bool)) {
		t.Helper()
		c.now = c.now.Add(-far)
		from := c.now
		if !c.settleWith(func() {}, next) {
			t.Fatal("the cluster does not settle")
		}
		if took := c.now.Sub(from); took > soon {
			t.Errorf("settled only after %v", took)
		}
	}

	t.Run("restart", func(t *testing.T) {
		c := begin()
		for range 2 { // the second restart in a row is delayed
			for _, task := range api.Sorted(c.snap.Tasks) {
				if task.Slot == 1 && !task.Status.State.Terminal() {
					c.report(task.ID, api.TaskStatus{State: api.TaskFailed})
				}
			}
			c.step()
		}
		settle(t, c, c.next)
		if n := c.serving("web"); n != 2 {
			t.Errorf("%d tasks serve", n)
		}
	})
	t.Run("update", func(t *testing.T) {
		c := begin()
		c.service("web", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
		for range 100 { // until one of the two tasks is new
			for _, task := range api.Sorted(c.snap.Tasks) {
				if status, ok := c.next(task); ok {
					c.report(task.ID, status)
				}
			}
			c.ackAll()
			c.step()
		}
		settle(t, c, c.next)
		if u := c.snap.Services["web"].Update; u.State != api.UpdateCompleted {
			t.Errorf("the update is %s: %s", u.State, u.Message)
		}
	})
	t.Run("failing update", func(t *testing.T) {
		c := begin()
		c.service("web", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
		settle(t, c, func(task *api.Task) (api.TaskStatus, bool) {
			paused := c.snap.Services["web"].Update.Paused() // from then on no task fails, so that the cluster settles
			if task.Spec.Image == "v2" && task.Status.State == api.TaskStarting && !paused {
				return api.TaskStatus{State: api.TaskFailed, Message: "exit code 1"}, true
			}
			return c.next(task)
		})
		if u := c.snap.Services["web"].Update; u.State != api.UpdatePaused {
			t.Errorf("the update is %s: %s", u.State, u.Message)
		}
	})
	t.Run("failing update that is resumed", func(t *testing.T) {
		c := begin()
		c.service("web", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
		c.settleWith(func() {}, func(task *api.Task) (api.TaskStatus, bool) {
			if task.Spec.Image == "v2" && task.Status.State == api.TaskStarting && !c.snap.Services["web"].Update.Paused() {
				return api.TaskStatus{State: api.TaskFailed, Message: "exit code 1"}, true
			}
			return c.next(task)
		})
		c.now = c.now.Add(-far)
		if !c.resume(c.snap.Services["web"]) {
			t.Fatal("the update was not paused")
		}
		c.settle(func() {})
		if u := c.snap.Services["web"].Update; u.State != api.UpdateCompleted {
			t.Errorf("the update is %s: %s", u.State, u.Message)
		}
	})
}
