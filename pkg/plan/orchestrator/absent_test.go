package orchestrator_test

import (
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// withAbsentTask returns a cluster whose service "app" has lost its task on the node n0.
func withAbsentTask(t *testing.T, spec func(*api.ServiceSpec)) (*cluster, *api.Task) {
	t.Helper()
	c := newCluster(2)
	c.fenced = func(api.NodeID) bool { return true }
	c.service("app", spec)
	c.rest(t)
	tasks := api.Sorted(c.snap.Tasks)
	task := tasks[slices.IndexFunc(tasks, func(task *api.Task) bool { return task.NodeID == "n0" })]
	c.changeNode("n0", func(n *api.Node) { n.State, n.Absence = api.NodeDown, api.AbsenceMachine })
	c.rest(t)
	return c, task
}

func (c *cluster) rest(t *testing.T) {
	t.Helper()
	if !c.settle(func() {}) {
		t.Fatal("the cluster does not settle")
	}
}

func isBack(n *api.Node) { n.State, n.Absence = api.NodeReady, "" }

func oneOnEachNode(s *api.ServiceSpec) { s.Replicas, s.Placement.MaxReplicasPerNode = 2, 1 }

func TestTaskOfAReturningNode(t *testing.T) {
	for name, tt := range map[string]struct {
		spec      func(*api.ServiceSpec)
		meanwhile func(*cluster)
		goesOn    bool
	}{
		"global":                 {spec: func(s *api.ServiceSpec) { s.Mode = api.ModeGlobal }, goesOn: true},
		"no other node has room": {spec: oneOnEachNode, goesOn: true},
		"replaced at once":       {},
		"replaced later":         {spec: oneOnEachNode, meanwhile: func(c *cluster) { c.commit([]api.Change{{Node: node(2)}}) }},
		"singleton":              {spec: func(s *api.ServiceSpec) { s.Task.Singleton = true }},
		"scaled away":            {spec: oneOnEachNode, meanwhile: func(c *cluster) { c.service("app", func(s *api.ServiceSpec) { s.Replicas = 0 }) }},
	} {
		t.Run(name, func(t *testing.T) {
			c, before := withAbsentTask(t, tt.spec)
			if tt.meanwhile != nil {
				tt.meanwhile(c)
				c.rest(t)
			}
			if absent := c.snap.Tasks[before.ID].Absent(); absent != tt.goesOn {
				t.Errorf("absent: %t", absent)
			}
			c.changeNode("n0", isBack)
			c.rest(t)
			after := c.snap.Tasks[before.ID]
			serves := after.Status.State == api.TaskRunning && after.Endpoint.State == api.EndpointReady && after.Endpoint.Addr == before.Endpoint.Addr
			if serves != tt.goesOn || after.Status.Removed == tt.goesOn {
				t.Errorf("after the return the task is %+v with %+v", after.Status, after.Endpoint)
			}
			if tt.goesOn && len(c.snap.Tasks) != 2 {
				t.Errorf("two slots have had %d tasks", len(c.snap.Tasks))
			}
		})
	}
}

// A power cut is no failure of the task, so the restart policy does not apply.
func TestAbsentTaskHasEnded(t *testing.T) {
	c, task := withAbsentTask(t, func(s *api.ServiceSpec) { s.Mode, s.Restart.Condition = api.ModeGlobal, api.RestartNone })
	c.changeNode("n0", isBack)
	c.report(task.ID, api.TaskStatus{State: api.TaskFailed, Message: "its container was removed"})
	c.rest(t)
	if old := c.snap.Tasks[task.ID]; !old.Status.Removed || c.serving("app") != 2 {
		t.Errorf("%d tasks serve, and the old one is %+v", c.serving("app"), old.Status)
	}
}

func TestAbsentTaskIsUpdatedAfterItsReturn(t *testing.T) {
	c, task := withAbsentTask(t, func(s *api.ServiceSpec) { s.Mode = api.ModeGlobal })
	c.service("app", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
	c.rest(t)
	c.changeNode("n0", isBack)
	c.rest(t)
	for _, other := range c.snap.Tasks {
		if !other.Status.State.Terminal() && other.Spec.Image != "v2" {
			t.Errorf("%s still has the old image; the update is %+v", other.Name(), c.snap.Services["app"].Update)
		}
	}
	if old := c.snap.Tasks[task.ID]; !old.Status.Removed || c.serving("app") != 2 {
		t.Errorf("%d tasks serve, and the old one is %+v", c.serving("app"), old.Status)
	}
}

// The kernel of a node without its daemon still sends clients to a replaced task, which needs its database.
func TestReplacedTaskKeepsItsAddressWhileItMayServe(t *testing.T) {
	c, task := withAbsentTask(t, nil)
	if state := c.snap.Tasks[task.ID].Endpoint.State; state != api.EndpointDraining {
		t.Errorf("its endpoint is %s", state)
	}
	c.changeNode("n0", func(n *api.Node) { n.Absence = "" })
	c.rest(t)
	if state := c.snap.Tasks[task.ID].Endpoint.State; state != api.EndpointGone {
		t.Errorf("on a dead machine its endpoint is %s", state)
	}
}

func TestUpdateKeepsTheLastTaskOfASilentDaemon(t *testing.T) {
	for _, order := range []api.UpdateOrder{api.StopFirst, api.StartFirst} {
		c := newCluster(2)
		c.service("web", func(s *api.ServiceSpec) { s.Replicas, s.Update.Order = 3, order })
		c.rest(t)
		old := func() (n int) {
			for _, task := range c.snap.Tasks {
				if task.Spec.Image == "v1" && task.Status.State == api.TaskRunning {
					n++
				}
			}
			return n
		}
		c.silent = []orchestrator.SilentDaemon{{Node: "entrance", Since: c.now.Add(time.Minute)}}
		c.now = c.now.Add(time.Minute + 2*time.Second)
		c.service("web", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
		c.rest(t)
		if n := old(); n != 1 {
			t.Errorf("%s: %d old tasks run while the daemon is silent", order, n)
		}
		c.silent = nil
		c.rest(t)
		if n := old(); n != 0 || c.serving("web") != 3 {
			t.Errorf("%s: %d old tasks run afterwards, and %d tasks serve", order, n, c.serving("web"))
		}
	}
}

func TestTaskThatFailedWhileAbsentIsNotRepeated(t *testing.T) {
	c, task := withAbsentTask(t, func(s *api.ServiceSpec) { oneOnEachNode(s); s.Restart.Condition = api.RestartNone })
	c.changeNode("n0", isBack)
	c.report(task.ID, api.TaskStatus{State: api.TaskFailed, ExitCode: 3})
	c.rest(t)
	if state := c.snap.Tasks[task.ID].Status.State; state != api.TaskFailed || len(c.snap.Tasks) != 2 {
		t.Errorf("the task is %s, and two slots have had %d tasks", state, len(c.snap.Tasks))
	}
	c.commit([]api.Change{{Node: c.snap.Nodes["n0"], Delete: true}, {Node: node(2)}})
	c.rest(t)
	if n := c.serving("app"); n != 1 {
		t.Errorf("%d tasks serve after the removal of its node", n)
	}
}

// The node has removed the task after the time of a restored state, and repeats that status. No other report follows.
func TestRemovedOrphanIsNotAwaited(t *testing.T) {
	c, task := withAbsentTask(t, oneOnEachNode)
	removed := *c.snap.Tasks[task.ID]
	removed.Status.Removed = true
	c.commit([]api.Change{{Task: &removed}})
	c.changeNode("n0", isBack)
	c.rest(t)
	if c.serving("app") != 2 {
		t.Errorf("%d tasks serve", c.serving("app"))
	}
}
