package orchestrator_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// sizedCluster has nodes with 4 GiB of memory.
func sizedCluster(nodes int) *cluster {
	c := newCluster(nodes)
	for id := range c.snap.Nodes {
		c.changeNode(id, func(n *api.Node) { n.Info.MemoryBytes, n.Info.OS, n.Info.Arch = 4<<30, "linux", "amd64" })
	}
	return c
}

func gibibytes(n int64) func(*api.ServiceSpec) {
	return func(s *api.ServiceSpec) { s.Task.Reservations.MemoryBytes = n << 30 }
}

func onHost(name string) func(*api.ServiceSpec) {
	return func(s *api.ServiceSpec) {
		s.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: name}}
	}
}

func all(changes ...func(*api.ServiceSpec)) func(*api.ServiceSpec) {
	return func(s *api.ServiceSpec) {
		for _, change := range changes {
			change(s)
		}
	}
}

func (c *cluster) liveIDs() (ids []api.TaskID) {
	for _, t := range c.live() {
		ids = append(ids, t.ID)
	}
	return ids
}

// An update whose tasks no node would take fails at once, and stops no task.
func TestUpdateFitsNoNode(t *testing.T) {
	for reason, change := range map[string]func(*api.ServiceSpec){
		"102400 MiB of memory":   gibibytes(100),
		"1 gpu":                  func(s *api.ServiceSpec) { s.Task.Reservations.Generic = map[string]int64{"gpu": 1} },
		"node.hostname==typo":    onHost("typo"),
		"node.hostname==another": all(toV2, onHost("another")),
		"platform":               all(toV2, func(s *api.ServiceSpec) { s.Placement.Platforms = []api.Platform{{Arch: "s390x"}} }),
	} {
		for _, mode := range []api.Mode{api.ModeReplicated, api.ModeGlobal} {
			for _, order := range []api.UpdateOrder{api.StopFirst, api.StartFirst} {
				for action, want := range map[api.FailureAction]api.UpdateState{
					api.FailurePause: api.UpdatePaused, api.FailureRollback: api.RollbackComplete, api.FailureContinue: api.UpdateCompleted,
				} {
					t.Run(fmt.Sprint(reason, "/", mode, "/", order, "/", action), func(t *testing.T) {
						c := sizedCluster(2)
						c.service("web", func(s *api.ServiceSpec) {
							s.Mode, s.Replicas, s.Update.Order, s.Update.FailureAction = mode, 2, order, action
						})
						c.mustSettle(t, func() {})
						before, start := c.liveIDs(), c.now
						c.service("web", change)
						c.mustSettle(t, func() {})
						if diff := cmp.Diff(before, c.liveIDs()); diff != "" || c.serving("web") != 2 {
							t.Errorf("%d tasks serve (-before +after):\n%s", c.serving("web"), diff)
						}
						if u := c.snap.Services["web"].Update; u.State != want || !strings.Contains(u.Message, reason) || !c.now.Equal(start) {
							t.Errorf("after %v the update is %s: %s", c.now.Sub(start), u.State, u.Message)
						}
						if task := c.live()[0]; orchestrator.Kept(task) != (action != api.FailureRollback) {
							t.Errorf("the task's reason is %q", task.Reason)
						}
					})
				}
			}
		}
	}
}

// The room that old tasks free counts, and so does the room that other successors need.
func TestUpdateCountsRoom(t *testing.T) {
	startFirst := func(s *api.ServiceSpec) { s.Update.Order = api.StartFirst }
	pair := func(s *api.ServiceSpec) { s.Replicas, s.Update.Parallelism = 2, 0 }
	force := func(s *api.ServiceSpec) { s.Task.Forced++ }
	type specs = map[string]func(*api.ServiceSpec)
	for _, tt := range []struct {
		name        string
		first, then specs
		want        string // the states of the updates, and how many tasks serve
	}{
		{"the old task's room", specs{"a": gibibytes(3)}, specs{"a": gibibytes(4)}, "a completed 1;"},
		{"start-first without room for both", specs{"a": all(gibibytes(3), startFirst)}, specs{"a": toV2}, "a completed 1;"},
		{"room for one of two", specs{"a": all(gibibytes(1), pair)}, specs{"a": gibibytes(3)}, "a paused 2;"},
		{"two services grow", specs{"a": gibibytes(1), "b": gibibytes(1)}, specs{"a": gibibytes(3), "b": gibibytes(3)}, "a completed 1;b paused 1;"},
		{"another service shrinks", specs{"a": gibibytes(1), "b": gibibytes(3)}, specs{"a": gibibytes(3), "b": gibibytes(1)}, "a completed 1;b completed 1;"},
		{"a new service takes the room", specs{"a": gibibytes(1)}, specs{"a": gibibytes(3), "b": gibibytes(2)}, "a paused 1;b 1;"},
		{"a waiting task does not get the room", specs{"a": gibibytes(3), "b": gibibytes(3)}, specs{"a": force}, "a completed 1;b 0;"},
		{"fewer for each node", specs{"a": pair}, specs{"a": all(force, func(s *api.ServiceSpec) { s.Placement.MaxReplicasPerNode = 1 })}, "a paused 2;"},
		{"a host port of another service", specs{"a": nil, "b": hostPort80}, specs{"a": all(force, hostPort80)}, "a paused 1;b 1;"},
		{"its own host port", specs{"a": hostPort80}, specs{"a": force}, "a completed 1;"},
		{"a sidecar", specs{"a": nil, "b": sidecarOfA}, specs{"b": gibibytes(5)}, "a 1;b paused 1;"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := sizedCluster(1)
			for _, step := range []specs{tt.first, tt.then} {
				for _, id := range api.SortedKeys(step) {
					c.service(id, step[id])
				}
				c.mustSettle(t, func() {})
			}
			got := ""
			for _, svc := range api.Sorted(c.snap.Services) {
				if got += string(svc.ID); svc.Update != nil {
					got += " " + string(svc.Update.State)
				}
				got += fmt.Sprintf(" %d;", c.serving(svc.ID))
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func hostPort80(s *api.ServiceSpec) {
	s.Ports = []api.Port{{Published: 80, Target: 80, Protocol: api.TCP, Host: true}}
}

func sidecarOfA(s *api.ServiceSpec) { s.Task.NetworkMode, s.Networks = "service:blog_a", nil }

// A task that cannot be replaced stays until it can.
func TestTaskStaysWithoutSuccessor(t *testing.T) {
	for name, tt := range map[string]struct {
		spec          func(*api.ServiceSpec)
		hinder, allow func(*cluster)
	}{
		"restart on a paused node": {database,
			func(c *cluster) { c.setAvailability("n0", api.AvailabilityPause); c.restartTask(c.live()[0]) },
			func(c *cluster) { c.setAvailability("n0", api.AvailabilityActive) }},
		"constraint away from the volume": {database,
			func(c *cluster) { c.service("db", onHost("host1")) },
			func(c *cluster) { c.service("db", all(onHost("host0"), toV2)) }},
		"drain of the only suitable node": {nil,
			func(c *cluster) {
				c.setAvailability("n1", api.AvailabilityPause)
				c.setAvailability("n0", api.AvailabilityDrain)
			},
			func(c *cluster) { c.setAvailability("n1", api.AvailabilityActive) }},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(2)
			c.service("db", tt.spec)
			c.mustSettle(t, func() {})
			old := c.live()[0].ID
			tt.hinder(c)
			c.mustSettle(t, func() {})
			if task := c.snap.Tasks[old]; !orchestrator.Kept(task) || c.serving("db") != 1 {
				t.Fatalf("the task is %s: %s", task.Status.State, task.Reason)
			}
			tt.allow(c)
			c.mustSettle(t, func() {})
			if slices.Contains(c.liveIDs(), old) || c.serving("db") != 1 {
				t.Errorf("the task was not replaced: %s", c.snap.Tasks[old].Reason)
			}
		})
	}
}

func (c *cluster) setAvailability(id api.NodeID, a api.Availability) {
	c.changeNode(id, func(n *api.Node) { n.Availability = a })
}

// Tasks with neither port nor health check are available before they exit.
func TestUpdateOfTasksThatExitAtOnce(t *testing.T) {
	for _, tt := range []struct {
		ratio             float64
		parallelism, want int
	}{{0, 1, 1}, {0.2, 1, 2}, {0.4, 1, 3}, {0.4, 2, 3}} {
		c := newCluster(3)
		c.service("web", func(s *api.ServiceSpec) {
			s.Replicas, s.Update.Parallelism, s.Update.MaxFailureRatio, s.Update.Monitor = 5, tt.parallelism, tt.ratio, 5*time.Second
			s.Restart.Condition = api.RestartNone
		})
		c.mustSettle(t, func() {})
		c.service("web", func(s *api.ServiceSpec) { s.Task.Forced++ })
		lived := map[api.TaskID]int{}
		c.settleWith(func() {}, func(task *api.Task) (api.TaskStatus, bool) {
			if task.Spec.Forced == 0 || task.Status.State != api.TaskRunning {
				return c.next(task)
			}
			if lived[task.ID]++; lived[task.ID] < 4 {
				return task.Status, true
			}
			return api.TaskStatus{State: api.TaskFailed}, true
		})
		if got := 5 - c.serving("web"); got != tt.want || !c.snap.Services["web"].Update.Paused() {
			t.Errorf("%+v: %d slots were replaced, and the update is %s", tt, got, c.snap.Services["web"].Update.State)
		}
	}
}

// On a drained node, tasks with volumes stop after the tasks that can move, and a dependency last of all.
func TestDrainStopsVolumesLast(t *testing.T) {
	c := newCluster(1)
	c.service("db", database)
	c.service("files", func(s *api.ServiceSpec) {
		s.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "files", Target: "/files"}}
		s.DependsOn = []api.Dependency{{Service: "blog_db", Condition: api.DependencyStarted}}
	})
	c.service("web", func(s *api.ServiceSpec) { s.Replicas = 2 })
	c.service("api", func(s *api.ServiceSpec) { s.Update.Order = api.StartFirst })
	c.service("pinned", onHost("host0"))
	c.mustSettle(t, func() {})
	c.commit([]api.Change{{Node: node(1)}})
	c.setAvailability("n0", api.AvailabilityDrain)
	beside := map[api.ServiceID][]api.ServiceID{} // what still ran when a task was told to stop
	c.mustSettle(t, func() {
		left := slices.DeleteFunc(c.live(), func(task *api.Task) bool { return task.NodeID != "n0" })
		for _, task := range left {
			if id := task.ServiceID; writes(task) && task.Desired != api.DesiredRun && beside[id] == nil {
				for _, other := range left {
					beside[id] = append(beside[id], other.ServiceID)
				}
			}
		}
	})
	want := map[api.ServiceID][]api.ServiceID{"files": {"db", "files", "pinned"}, "db": {"db", "pinned"}}
	if diff := cmp.Diff(want, beside, cmpopts.SortSlices(func(a, b api.ServiceID) bool { return a < b })); diff != "" {
		t.Errorf("tasks on the node (-want +got):\n%s", diff)
	}
}
