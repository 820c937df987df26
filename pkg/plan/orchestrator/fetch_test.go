package orchestrator_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// midUpdate returns a cluster in a stop-first update to v2, before the nodes have the new image.
func midUpdate(t *testing.T, action api.FailureAction) *cluster {
	t.Helper()
	c := newCluster(2)
	c.service("web", func(s *api.ServiceSpec) { s.Replicas = 2 })
	c.settle(func() {})
	c.now = c.now.Add(time.Minute)
	c.service("web", func(s *api.ServiceSpec) {
		s.Task.Image, s.Update.FailureAction, s.ProgressDeadline = "v2", action, time.Minute
	})
	for range 10 {
		c.step()
		c.ackAll()
	}
	return c
}

// With stop-first, no task stops before its node has the new image.
func TestStopFirstWaitsForImage(t *testing.T) {
	c := midUpdate(t, api.FailurePause)
	if n := c.serving("web"); n != 2 {
		t.Fatalf("%d tasks serve while the nodes pull the image", n)
	}
	for _, task := range c.snap.Tasks {
		if task.Fetch == nil || task.Fetch.Image != "v2" {
			t.Errorf("the node of %s does not pull the image: %+v", task.ID, task.Fetch)
		}
	}
	if !c.settle(func() {}) {
		t.Fatal("does not settle")
	}
	for _, task := range c.snap.Tasks {
		if !task.Status.State.Terminal() && task.Spec.Image != "v2" {
			t.Errorf("%s runs %s", task.ID, task.Spec.Image)
		}
	}
}

// The first batch is complete although nodes get the image at different times.
func TestStopFirstBatchIsComplete(t *testing.T) {
	c := newCluster(3)
	c.service("web", func(s *api.ServiceSpec) { s.Replicas, s.Update.Parallelism = 3, 2 })
	c.settle(func() {})
	c.service("web", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
	c.step()
	var stopped []int
	for _, task := range api.Sorted(c.snap.Tasks) {
		status, _ := c.next(task)
		c.report(task.ID, status)
		c.step()
		n := 0
		for _, task := range c.snap.Tasks {
			if task.Desired != api.DesiredRun {
				n++
			}
		}
		stopped = append(stopped, n)
	}
	if want := []int{0, 2, 2}; !slices.Equal(stopped, want) {
		t.Errorf("tasks stopped after each finished pull: %v, want %v", stopped, want)
	}
}

// If the nodes do not get the image, the update fails and no task stops.
func TestStopFirstWithoutImage(t *testing.T) {
	without := map[string]func(*cluster){
		"pull fails": func(c *cluster) {
			for _, task := range api.Sorted(c.snap.Tasks) {
				s := task.Status
				s.Fetched, s.FetchError = task.Fetch.Round, "the registry has no such image"
				c.report(task.ID, s)
			}
		},
		"pull times out": func(c *cluster) { c.now = c.now.Add(2 * time.Minute) },
	}
	for name, happens := range without {
		for action, state := range map[api.FailureAction]api.UpdateState{
			api.FailurePause: api.UpdatePaused, api.FailureRollback: api.RollbackComplete, api.FailureContinue: api.UpdateCompleted,
		} {
			t.Run(name+", "+string(action), func(t *testing.T) {
				c := midUpdate(t, action)
				happens(c)
				for range 10 {
					c.step()
					c.ackAll()
					c.now = c.now.Add(10 * time.Second)
				}
				svc := c.snap.Services["web"]
				if svc.Update.State != state || !strings.Contains(svc.Update.Message, "keeps the old image") {
					t.Errorf("%s: %s, want %s", svc.Update.State, svc.Update.Message, state)
				}
				if n := c.serving("web"); n != 2 {
					t.Errorf("%d tasks serve", n)
				}
			})
		}
	}
}

// An update may end although some nodes could not pull the image. These nodes try again later and
// then get new tasks.
func TestFetchAgainAfterUpdate(t *testing.T) {
	c := midUpdate(t, api.FailureContinue)
	failed := map[int64]bool{}
	ended := c.settleWith(func() {}, func(task *api.Task) (api.TaskStatus, bool) {
		status, ok := c.next(task)
		if ok && task.Fetch != nil && status.Fetched != task.Status.Fetched && len(failed) < 3 {
			failed[task.Fetch.Round] = true
			status.FetchError = "the registry does not answer"
		}
		return status, ok
	})
	for range 5 {
		c.now = c.now.Add(2 * time.Minute)
		ended = ended && c.settle(func() {})
	}
	if svc := c.snap.Services["web"]; !ended || svc.Update.State != api.UpdateCompleted {
		t.Fatalf("the update does not end: %+v", svc.Update)
	}
	for _, task := range c.snap.Tasks {
		if !task.Status.State.Terminal() && task.Spec.Image != "v2" {
			t.Errorf("%s still runs %s", task.ID, task.Spec.Image)
		}
	}
}

// Nodes pull again after the update was resumed.
func TestFetchAgainAfterResume(t *testing.T) {
	c := midUpdate(t, api.FailurePause)
	for _, task := range api.Sorted(c.snap.Tasks) {
		s := task.Status
		s.Fetched, s.FetchError = task.Fetch.Round, "no such image"
		c.report(task.ID, s)
	}
	c.step()
	if !c.resume(c.snap.Services["web"]) {
		t.Fatal("the update was not paused")
	}
	if !c.settle(func() {}) {
		t.Fatal("does not settle")
	}
	if state := c.snap.Services["web"].Update.State; state != api.UpdateCompleted {
		t.Errorf("the update is %s: %s", state, c.snap.Services["web"].Update.Message)
	}
}
