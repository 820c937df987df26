package orchestrator_test

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func isAway(n *api.Node) { n.State, n.Absence = api.NodeDown, api.AbsenceMachine }

// runningTasks describes the tasks that run.
func (c *cluster) runningTasks() (names []string) {
	for _, t := range api.Sorted(c.snap.Tasks) {
		if t.Status.State == api.TaskRunning {
			names = append(names, t.Name()+" "+t.Spec.Image+" on "+string(t.NodeID))
		}
	}
	return names
}

func serverOnShare(s *api.ServiceSpec) {
	s.Task.Image = "postgres:17"
	s.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/var/lib/postgresql/data", Shared: true}}
}

// A global server has another slot on a node that joins later. That slot waits for the directory.
func TestAbsentServerDoesNotReturnBesideAnother(t *testing.T) {
	c := newCluster(1)
	c.service("db", func(s *api.ServiceSpec) { serverOnShare(s); s.Mode = api.ModeGlobal })
	c.rest(t)
	c.commit([]api.Change{{Node: node(1)}})
	c.rest(t)
	if all := c.runningTasks(); len(all) != 1 {
		t.Fatalf("before the absence: %q", all)
	}
	c.changeNode("n0", isAway)
	c.rest(t)
	c.now = c.now.Add(time.Minute)
	c.changeNode("n0", isBack)
	c.rest(t)
	if all := c.runningTasks(); len(all) != 1 {
		t.Errorf("these servers have one directory: %q", all)
	}
}

func TestAbsentServerOfADrainedNodeIsNotTakenBack(t *testing.T) {
	c := newCluster(2)
	c.changeNode("n1", func(n *api.Node) { n.Availability = api.AvailabilityDrain })
	c.service("db", func(s *api.ServiceSpec) { serverOnShare(s); s.Mode = api.ModeGlobal })
	c.rest(t)
	c.changeNode("n0", isAway)
	c.rest(t)
	c.changeNode("n0", func(n *api.Node) { n.Availability = api.AvailabilityDrain })
	c.changeNode("n1", func(n *api.Node) { n.Availability = api.AvailabilityActive })
	c.rest(t)
	c.changeNode("n0", isBack)
	c.settle(func() {
		if all := c.runningTasks(); len(all) > 1 {
			t.Fatalf("these servers have one directory: %q", all)
		}
	})
}

// The canary shares a slot with an old task, but does not replace it.
func TestCanaryDoesNotReplaceAnAbsentTask(t *testing.T) {
	c := newCluster(2)
	c.service("app", func(s *api.ServiceSpec) { s.Canary, s.Placement.MaxReplicasPerNode = &api.Canary{}, 1 })
	c.rest(t)
	old := api.Sorted(c.snap.Tasks)[0]
	c.service("app", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
	c.rest(t)
	t.Log(c.runningTasks())
	c.changeNode(old.NodeID, isAway)
	c.rest(t)
	if all := c.runningTasks(); len(all) == 1 && !c.snap.Tasks[old.ID].Absent() {
		t.Errorf("the old task is given up, although only %q runs", all)
	}
}

func TestUpdateOfAnAbsentTaskRollsBack(t *testing.T) {
	c := newCluster(1)
	c.service("app", func(s *api.ServiceSpec) {
		s.Update.FailureAction, s.Update.Monitor, s.Restart.MaxAttempts = "rollback", 5*time.Second, 2
	})
	c.rest(t)
	c.changeNode("n0", isAway)
	c.rest(t)
	c.now = c.now.Add(time.Second)
	c.service("app", func(s *api.ServiceSpec) { s.Task.Image = "broken" })
	for range 5 {
		c.step()
	}
	t.Logf("meanwhile: %+v", c.snap.Services["app"].Update)
	c.changeNode("n0", isBack)
	c.settleWith(func() {}, func(task *api.Task) (api.TaskStatus, bool) {
		if task.Spec.Image == "broken" && task.Status.State == api.TaskStarting {
			return api.TaskStatus{State: api.TaskFailed}, true
		}
		return c.next(task)
	})
	if c.serving("app") != 1 {
		t.Errorf("nothing serves: %+v", c.snap.Services["app"].Update)
	}
}

// A node may report, and yet say nothing of an absent task: it is downloading the state, or stopping that task.
func TestUnreportedAbsentTaskHoldsNoOtherService(t *testing.T) {
	c, _ := withAbsentTask(t, func(s *api.ServiceSpec) { s.Mode = api.ModeGlobal })
	c.changeNode("n0", isBack)
	c.service("other", func(s *api.ServiceSpec) { s.Replicas = 4 })
	c.settleWith(func() {}, func(task *api.Task) (api.TaskStatus, bool) {
		status, ok := c.next(task)
		return status, ok && !task.Absent()
	})
	if c.serving("other") == 0 {
		t.Error("none of 4 tasks runs, although n1 is free")
	}
}

func TestSingletonWaitsForAStoppingOrphan(t *testing.T) {
	c := newCluster(1)
	c.service("app", nil)
	c.rest(t)
	old := api.Sorted(c.snap.Tasks)[0]
	c.changeNode("n0", isAway)
	c.rest(t)
	c.service("app", func(s *api.ServiceSpec) { s.Task.Singleton = true })
	c.step()
	c.changeNode("n0", isBack)
	c.settleWith(func() {}, func(task *api.Task) (api.TaskStatus, bool) {
		status, ok := c.next(task)
		return status, ok && task.ID != old.ID // it uses its grace period
	})
	if all := c.runningTasks(); len(all) > 0 {
		t.Errorf("%q runs beside the old task", all)
	}
}

func TestOrphanDoesNotTakeTheKeptAddressBack(t *testing.T) {
	for name, absence := range map[string]api.Absence{"dead": "", "daemon only": api.AbsenceDaemonLong} {
		t.Run(name, func(t *testing.T) {
			c, _ := withAbsentTask(t, func(s *api.ServiceSpec) { s.Task.Hostname = "peer" })
			c.changeNode("n0", func(n *api.Node) { n.Absence = absence })
			c.rest(t)
			second := api.Sorted(c.snap.Tasks)[1]
			c.report(second.ID, api.TaskStatus{State: api.TaskFailed})
			c.rest(t)
			if third := api.Sorted(c.snap.Tasks)[2]; third.Endpoint.Addr != second.Endpoint.Addr {
				t.Errorf("a restart has changed the address from %v to %v", second.Endpoint.Addr, third.Endpoint.Addr)
			}
		})
	}
}
