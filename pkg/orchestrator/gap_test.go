package orchestrator_test

import (
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/network"
)

// servingDatabase returns a cluster with the one task of the service db.
func servingDatabase(change func(*api.ServiceSpec)) *cluster {
	c := newCluster(2)
	c.service("db", change)
	c.settle(func() {})
	return c
}

func (c *cluster) newestTask() *api.Task {
	return slices.MaxFunc(api.Sorted(c.snap.Tasks), (*api.Task).CompareAge)
}

// refusesClients reports whether a new client of db's port would neither wait nor get a task that serves.
func (c *cluster) refusesClients() bool {
	tasks := api.Sorted(c.snap.Tasks)
	serves := func(t *api.Task) bool { return network.MayServe(c.snap, t) && !t.Endpoint.Closed }
	return !slices.ContainsFunc(tasks, serves) && network.ClientWait(c.snap, c.snap.Services["db"], tasks, network.ByPort) == 0
}

// withClosing is next for agents that have their endpoints closed before the stop signal.
func (c *cluster) withClosing(t *api.Task) (api.TaskStatus, bool) {
	status := t.Status
	switch {
	case t.Desired != api.DesiredStop || status.State != api.TaskRunning:
	case status.Closing == 0 && network.HasLastClients(c.snap, t):
		status.Closing = 1
		return status, true
	case status.Closing != t.ClosedRound:
		return status, false
	}
	return c.next(t)
}

func crash(c *cluster) {
	c.report(c.newestTask().ID, api.TaskStatus{State: api.TaskFailed, ExitCode: 1})
}

func TestNoStateOfAReplacementRefusesClients(t *testing.T) {
	for name, begin := range map[string]func(*cluster){
		"update": func(c *cluster) { c.service("db", func(s *api.ServiceSpec) { s.Task.Image = "v2" }) },
		"drain": func(c *cluster) {
			c.changeNode(c.newestTask().NodeID, func(n *api.Node) { n.Availability = api.AvailabilityDrain })
		},
		"crash": crash,
		"lost node": func(c *cluster) {
			c.changeNode(c.newestTask().NodeID, func(n *api.Node) { n.State, n.Absence = api.NodeDown, api.AbsenceMachine })
		},
	} {
		c := servingDatabase(nil)
		old := c.newestTask().ID
		begin(c)
		check := func() {
			if c.refusesClients() {
				t.Errorf("%s: clients are refused at index %d", name, c.snap.Index)
			}
		}
		check()
		if !c.settleWith(check, c.withClosing) || c.serving("db") != 1 || c.newestTask().ID == old {
			t.Errorf("%s: no new task serves", name)
		}
	}
}

func TestClientsDoNotWaitInVain(t *testing.T) {
	c := servingDatabase(nil)
	for crashes := 1; crashes <= 3; crashes++ {
		crash(c)
		c.step()
		if refuses := c.refusesClients(); refuses != (crashes == 3) {
			t.Errorf("after %d crashes, clients are refused: %v", crashes, refuses)
		}
		c.settle(func() {})
	}

	c = servingDatabase(func(s *api.ServiceSpec) { s.Restart.Delay = time.Minute })
	crash(c)
	c.settle(func() {})
	crash(c)
	if c.step(); !c.refusesClients() {
		t.Error("clients wait for a restart that is later than their wait")
	}

	c = newCluster(1)
	c.service("db", nil)
	if c.step(); !c.refusesClients() {
		t.Error("clients wait in a first deploy")
	}
}

// The task's node learns that the endpoint is closed only when every live node has acknowledged that.
func TestClosingAwaitsAllNodes(t *testing.T) {
	c := servingDatabase(nil)
	id := c.newestTask().ID
	c.service("db", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
	c.settleWith(func() {}, func(t *api.Task) (api.TaskStatus, bool) {
		if t.Desired == api.DesiredStop {
			return t.Status, false
		}
		return c.next(t)
	})
	for _, round := range []int{1, 0, 2} {
		status, confirmed := c.snap.Tasks[id].Status, c.snap.Tasks[id].ClosedRound
		status.Closing = round
		c.report(id, status)
		c.step()
		c.acked["n0"] = c.snap.Index
		c.step()
		if got := c.snap.Tasks[id]; got.Endpoint.Closed != (round != 0) || got.ClosedRound != confirmed {
			t.Fatalf("round %d, while a node lags: %+v, confirmed %d", round, got.Endpoint, got.ClosedRound)
		}
		c.ackAll()
		c.step()
		if got := c.snap.Tasks[id].ClosedRound; got != max(round, confirmed) {
			t.Fatalf("round %d: confirmed %d", round, got)
		}
	}
}
