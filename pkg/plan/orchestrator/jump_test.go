package orchestrator_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// A jump of the clock does not count as passed time. Updates, watches, restart delays and the
// restart policy continue as without it.
func TestClockJumps(t *testing.T) {
	want := simulate(-1, 0)
	if end := want[len(want)-1]; !strings.Contains(end, "bad rolled back; slow paused; web completed") || strings.Contains(end, "loop.1 v1 running") {
		t.Fatalf("the scenario ends with\n%s", end)
	}
	for _, d := range []time.Duration{10 * time.Minute, 5 * time.Hour, -5 * time.Hour} {
		for at := range 12 {
			at *= 10
			got := simulate(at, d)
			for i := range want {
				if got[i] != want[i] {
					t.Errorf("a jump by %v after %d s makes a difference:\n%s\nwithout it:\n%s", d, at, got[i], want[i])
					break
				}
			}
		}
	}
}

// simulate returns the states of four services in two minutes, second by second. One update
// succeeds, one fails with exits during the watch, one fails at the deadline, and one service exits
// again and again. The clock jumps by d after at seconds.
func simulate(at int, d time.Duration) (trace []string) {
	c := newCluster(3)
	rules := api.UpdateConfig{Parallelism: 1, Order: api.StopFirst, Monitor: 5 * time.Second, Delay: 7 * time.Second, FailureAction: api.FailurePause}
	for _, name := range []string{"bad", "loop", "slow", "web"} {
		c.service(name, func(s *api.ServiceSpec) {
			s.Replicas, s.Update, s.Rollback, s.ProgressDeadline = 2, rules, rules, 40*time.Second
			if name == "bad" {
				s.Update.FailureAction = api.FailureRollback
			}
			if name == "loop" {
				s.Restart.MaxAttempts, s.Restart.Window = 3, time.Minute
			}
		})
	}
	c.settle(func() {})
	c.now = c.now.Add(24 * time.Hour)
	for _, name := range []string{"bad", "slow", "web"} {
		c.service(name, func(s *api.ServiceSpec) { s.Task.Image = "v2" })
	}
	for second := range 120 {
		if second == at {
			c.now = c.now.Add(d)
			c.commit(orchestrator.ClockJumped(c.snap, c.now, d))
		}
		for _, task := range api.Sorted(c.snap.Tasks) {
			status, ok := c.next(task)
			state := task.Status.State
			ends := task.ServiceID == "loop" || task.ServiceID == "bad" && task.Spec.Image == "v2"
			switch {
			case ends && state == api.TaskRunning && task.Desired == api.DesiredRun:
				status, ok = api.TaskStatus{State: api.TaskFailed}, true
			case task.ServiceID == "slow" && task.Spec.Image == "v2" && state == api.TaskStarting:
				ok = false
			}
			if ok {
				c.report(task.ID, status)
			}
		}
		for c.ackAll(); c.step(); c.ackAll() {
			for _, task := range api.Sorted(c.snap.Tasks) { // after a jump nodes pull again, and already have the image
				if status := task.Status; task.Fetch != nil && status.Fetched != task.Fetch.Round && !status.State.Terminal() {
					status.Fetched = task.Fetch.Round
					c.report(task.ID, status)
				}
			}
		}
		c.now = c.now.Add(time.Second)
		trace = append(trace, c.describe(second))
	}
	return trace
}

// describe lists the states of all services and tasks, without times.
func (c *cluster) describe(second int) string {
	text := fmt.Sprintf("%d s:", second)
	for _, svc := range api.Sorted(c.snap.Services) {
		if svc.Update != nil {
			text += fmt.Sprintf(" %s %s;", svc.ID, svc.Update.State)
		}
	}
	for _, task := range api.Sorted(c.snap.Tasks) {
		text += fmt.Sprintf(" %s.%d %s %s %s;", task.ServiceID, task.Slot, task.Spec.Image, task.Status.State, task.Desired)
	}
	return text
}
