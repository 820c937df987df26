package orchestrator_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

func (c *cluster) failNetwork(id api.NodeID, cause string) {
	c.changeNode(id, func(n *api.Node) { n.Info.NetworkError = cause })
}

func (c *cluster) wantImages(t *testing.T, when string, want ...string) {
	t.Helper()
	c.rest(t)
	if diff := cmp.Diff(want, c.images("web")); diff != "" {
		t.Fatalf("%s: images of the running tasks (-want +got):\n%s\n%s", when, diff, c.listTasks())
	}
}

// An update waits for the node, and goes on by itself. It does not fail: a rollback could undo the change that heals the node.
func TestUpdateWaitsForTheNetwork(t *testing.T) {
	for _, mode := range []api.Mode{api.ModeReplicated, api.ModeGlobal} {
		for _, order := range []api.UpdateOrder{api.StopFirst, api.StartFirst} {
			t.Run(string(mode)+" "+string(order), func(t *testing.T) {
				c := newCluster(1)
				c.service("web", func(s *api.ServiceSpec) {
					s.Mode, s.Update.Order, s.Update.FailureAction = mode, order, api.FailureRollback
				})
				c.rest(t)
				c.failNetwork("n0", "no memory")
				c.service("web", toV2)
				c.wantImages(t, "the network fails", "v1")
				old := c.running("web")[0]
				if says := orchestrator.Kept(old) && strings.HasSuffix(old.Reason, "1 cannot apply its network plan"); mode == api.ModeReplicated && !says {
					t.Errorf("the old task has the reason %q", old.Reason)
				}
				c.failNetwork("n0", "")
				c.wantImages(t, "the node has recovered", "v2")
			})
		}
	}
}

// The node reports its failure after the update has begun to drain the old task.
func TestDrainingTaskWaitsForTheNetwork(t *testing.T) {
	for name, end := range map[string]struct {
		change func(*cluster)
		want   []string
	}{
		"recovery":     {func(c *cluster) { c.failNetwork("n0", "") }, []string{"v2"}},
		"another node": {func(c *cluster) { c.commit([]api.Change{{Node: node(1)}}) }, []string{"v2"}},
		"removal":      {func(c *cluster) { c.removeService("web") }, nil},
		"scaling down": {func(c *cluster) { c.service("web", func(s *api.ServiceSpec) { s.Replicas = 0 }) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(1)
			c.service("web", nil)
			c.rest(t)
			old := c.running("web")[0].ID
			c.service("web", func(s *api.ServiceSpec) { s.Task.Env = []string{"A=1"} })
			for c.step() {
			}
			c.failNetwork("n0", "no memory")
			c.service("web", toV2)
			c.rest(t)
			if task := c.snap.Tasks[old]; task.Desired != api.DesiredDrain || task.Status.State != api.TaskRunning {
				t.Fatalf("the old task is %s and should %s", task.Status.State, task.Desired)
			}
			end.change(c)
			c.wantImages(t, "in the end", end.want...)
			if c.on("n0")+c.on("n1") != len(end.want) {
				t.Errorf("other tasks are left:\n%s", c.listTasks())
			}
		})
	}
}

func TestTasksAvoidAFailedNetwork(t *testing.T) {
	c := newCluster(2)
	want := func(when string, on0, on1 int) {
		t.Helper()
		c.rest(t)
		if diff := cmp.Diff([]int{on0, on1}, []int{c.on("n0"), c.on("n1")}); diff != "" {
			t.Fatalf("%s: tasks by node (-want +got):\n%s", when, diff)
		}
	}
	c.service("web", func(s *api.ServiceSpec) { s.Replicas = 4 })
	for c.step() {
	}
	c.failNetwork("n1", "no memory")
	want("tasks were assigned before the report", 4, 0)
	c.changeNode("n1", func(n *api.Node) { n.Rebalance = true })
	want("a rebalance", 4, 0)
	c.setAvailability("n0", api.AvailabilityDrain)
	want("the other node is drained", 4, 0)
	c.service("probe", func(s *api.ServiceSpec) {
		s.Task.NetworkMode, s.EndpointMode, s.Networks = api.NetworkHost, api.EndpointNone, nil
	})
	want("a task needs no network plan", 4, 1)
	c.failNetwork("n1", "")
	want("the node has recovered", 0, 5)
}

// The previous spec needs room that the cluster no longer has.
func TestRollbackThatDoesNotFit(t *testing.T) {
	c := newCluster(1)
	c.service("web", nil)
	c.rest(t)
	c.service("web", func(s *api.ServiceSpec) { s.Task.Image, s.Update.FailureAction = "v2", api.FailureRollback })
	web := *c.snap.Services["web"]
	previous := *web.Previous
	previous.Ports, web.Previous = make([]api.Port, api.MaxFrontends), &previous
	c.commit([]api.Change{{Service: &web}})
	c.settleWith(func() {}, func(task *api.Task) (api.TaskStatus, bool) {
		if task.Spec.Image == "v2" && task.Status.State == api.TaskAssigned {
			return api.TaskStatus{State: api.TaskFailed}, c.snap.Services["web"].Update.Running()
		}
		return c.next(task)
	})
	u := c.snap.Services["web"].Update
	if u.State != api.UpdatePaused || !strings.Contains(u.Message, "it is not rolled back, because the cluster would need room for 8192 virtual IPs") {
		t.Errorf("the update is %s: %s", u.State, u.Message)
	}
}

// The old task has no slot any more, and the only new slot is on a node whose network fails.
func TestGlobalSlotWaitsForTheNetwork(t *testing.T) {
	on := func(hostname string) []api.Constraint {
		return []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: hostname}}
	}
	for name, before := range map[string]func(*api.ServiceSpec){
		"another mode": func(s *api.ServiceSpec) { s.Placement.Constraints = on("host1") },
		"another node": func(s *api.ServiceSpec) { s.Mode, s.Placement.Constraints = api.ModeGlobal, on("host0") },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(2)
			c.service("web", before)
			c.rest(t)
			c.failNetwork("n1", "no memory")
			c.service("web", func(s *api.ServiceSpec) {
				s.Mode, s.Placement.Constraints, s.Task.Image = api.ModeGlobal, on("host1"), "v2"
			})
			c.wantImages(t, "the network fails", "v1")
			c.failNetwork("n1", "")
			c.resumeAll()
			c.wantImages(t, "the node has recovered", "v2")
		})
	}
}

// The owner serves while it waits, so its sidecar must run too.
func TestSidecarWaitsWithItsOwner(t *testing.T) {
	c := newCluster(1)
	c.service("web", nil)
	c.service("app", func(s *api.ServiceSpec) {
		s.Networks, s.EndpointMode, s.Task.NetworkMode = nil, api.EndpointNone, api.NetworkOf("blog_web")
	})
	c.rest(t)
	old := c.running("app")[0].ID
	c.service("web", toV2)
	for c.step() {
	}
	c.failNetwork("n0", "no memory")
	c.wantImages(t, "the network fails", "v1")
	if task := c.snap.Tasks[old]; task.Status.State != api.TaskRunning {
		t.Fatalf("the sidecar is %s:\n%s", task.Status.State, c.listTasks())
	}
	c.failNetwork("n0", "")
	c.wantImages(t, "the node has recovered", "v2")
	if running := c.running("app"); len(running) != 1 || running[0].ID == old {
		t.Errorf("the sidecar was not replaced:\n%s", c.listTasks())
	}
}
