package orchestrator_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/orch-dev/orch/pkg/api"
)

func asJob(completions, concurrent int) func(*api.Service) {
	return func(s *api.Service) {
		s.Spec.Mode, s.Spec.Replicas, s.Spec.MaxConcurrent = api.ModeReplicatedJob, completions, concurrent
	}
}

func TestJobs(t *testing.T) {
	complete := task("t21", 1, "a", api.TaskComplete, at(ago(5)))
	renewed := &api.RegistryAuth{Token: "new"}
	outdated := edit(complete, func(t *api.Task) { t.SpecVersion = 8 })
	runPlans(t, []planTest{
		{"a task for each completion", state(asJob(2, 0)), []api.Change{created(1, 1, ""), created(2, 2, "")}},
		{"no more than MaxConcurrent", state(asJob(3, 1)), []api.Change{created(1, 1, "")}},
		{"a complete slot makes room for the next", state(asJob(3, 1), complete), []api.Change{created(1, 2, "")}},
		{"a running task does not", state(asJob(3, 1), complete, task("t22", 2, "a", api.TaskRunning)), nil},
		{"complete", state(asJob(1, 0), complete), nil},
		{"a new spec runs the job again", state(asJob(1, 0), task("t9", 1, "a", api.TaskComplete, old)),
			[]api.Change{created(1, 1, "", reason("the service was updated"))}},
		{"new credentials do not", state(func(s *api.Service) {
			asJob(1, 0)(s)
			s.Spec.Task.RegistryAuth = renewed
		}, outdated), []api.Change{put(complete, func(t *api.Task) { t.Spec.RegistryAuth = renewed })}},
		{"a previous spec runs the job again", state(asJob(1, 0), outdated, task("t22", 1, "a", api.TaskComplete, old)),
			[]api.Change{created(1, 1, "", reason("the service was updated"))}},
		{"a failed task is restarted", state(asJob(1, 0), task("t21", 1, "a", api.TaskFailed, at(ago(5)))),
			[]api.Change{created(1, 1, "", reason("the last task failed"))}},
		{"not with RestartNone", state(func(s *api.Service) {
			asJob(1, 0)(s)
			s.Spec.Restart.Condition = api.RestartNone
		}, task("t21", 1, "a", api.TaskFailed, at(ago(5)))), nil},
		{"not more than MaxAttempts times", state(func(s *api.Service) {
			asJob(1, 0)(s)
			s.Spec.Restart.MaxAttempts = 1
		}, task("t21", 1, "a", api.TaskFailed, at(ago(9))), task("t22", 1, "a", api.TaskFailed, at(ago(5)))), nil},
	})
}

// Despite failures of nodes and tasks, every slot of a job completes exactly once. No slot has two
// tasks at a time, and no more than MaxConcurrent tasks run.
func TestJobsCompleteOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(3)
		completions, concurrent := rapid.IntRange(1, 6).Draw(t, "completions"), rapid.IntRange(0, 3).Draw(t, "concurrent")
		c.service("job", func(s *api.ServiceSpec) {
			s.Mode, s.Replicas, s.MaxConcurrent = api.ModeReplicatedJob, completions, concurrent
		})
		done := map[int]bool{}
		step := func() {
			before := c.snap
			c.step()
			busy := map[int]int{}
			for _, task := range c.snap.Tasks {
				if before.Tasks[task.ID] == nil && done[task.Slot] {
					t.Fatalf("slot %d was complete and gets another task", task.Slot)
				}
				if !task.Status.State.Terminal() {
					busy[task.Slot]++
				}
			}
			for slot, n := range busy {
				if n > 1 {
					t.Fatalf("slot %d has %d tasks", slot, n)
				}
			}
			if concurrent > 0 && len(busy) > concurrent {
				t.Fatalf("%d tasks run, want at most %d", len(busy), concurrent)
			}
		}
		act := func(fail bool) {
			for _, task := range api.Sorted(c.snap.Tasks) {
				if c.snap.Tasks[task.ID] == nil {
					continue // the successor of an absent task that has just returned
				}
				status, ok := c.next(task)
				ends := task.Status.State == api.TaskRunning && task.Desired == api.DesiredRun && c.snap.Nodes[task.NodeID].State == api.NodeReady
				if ok && task.Absent() {
					ends = rapid.Bool().Draw(t, "ended while absent")
				}
				if ends {
					status, ok = api.TaskStatus{State: api.TaskComplete}, true
					if fail && rapid.Bool().Draw(t, "fails") {
						status.State = api.TaskFailed
					}
				}
				if ok {
					c.report(task.ID, status)
				}
				if task := c.snap.Tasks[task.ID]; task.Status.State == api.TaskComplete {
					done[task.Slot] = true
				}
			}
			c.ackAll()
			c.now = c.now.Add(6 * time.Second)
		}
		nodes := 3
		for range rapid.IntRange(0, 30).Draw(t, "rounds") {
			step()
			act(true)
			at := rapid.SampledFrom(api.Sorted(c.snap.Nodes)).Draw(t, "node").ID
			switch rapid.IntRange(0, 5).Draw(t, "what") {
			case 0:
				c.changeNode(at, func(n *api.Node) { n.State = api.NodeDown })
			case 1:
				c.changeNode(at, func(n *api.Node) { n.State, n.Availability = api.NodeReady, api.AvailabilityActive })
			case 2:
				c.changeNode(at, func(n *api.Node) { n.Availability = api.AvailabilityDrain })
			case 3:
				c.commit([]api.Change{{Node: c.snap.Nodes[at], Delete: true}, {Node: node(nodes)}})
				nodes++
			}
		}
		for id := range c.snap.Nodes {
			c.changeNode(id, func(n *api.Node) { n.State, n.Availability = api.NodeReady, api.AvailabilityActive })
		}
		for range 100 {
			step()
			act(false)
		}
		if len(done) != completions {
			t.Fatalf("%d of %d slots are complete", len(done), completions)
		}
		if changes := c.plan(); len(changes) > 0 {
			t.Fatalf("%d changes are planned for a complete job", len(changes))
		}
	})
}
