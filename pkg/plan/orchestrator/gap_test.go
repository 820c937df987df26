package orchestrator_test

import (
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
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
	serves := func(t *api.Task) bool {
		mayHaveSignal := t.Endpoint.Closed || (t.Desired == api.DesiredStop && !t.Followed)
		return network.MayServe(c.snap, t) && !mayHaveSignal
	}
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
	update := func(change func(*api.ServiceSpec)) func(*cluster) {
		return func(c *cluster) { c.service("db", change) }
	}
	drain := func(c *cluster) {
		c.changeNode(c.newestTask().NodeID, func(n *api.Node) { n.Availability = api.AvailabilityDrain })
	}
	lose := func(c *cluster) {
		c.changeNode(c.newestTask().NodeID, func(n *api.Node) { n.State, n.Absence = api.NodeDown, api.AbsenceMachine })
	}
	remove := func(c *cluster) {
		c.commit([]api.Change{{Node: c.snap.Nodes[c.newestTask().NodeID], Delete: true}})
	}
	singleton := func(s *api.ServiceSpec) { s.Task.Singleton = true }
	globalOn := func(hostname string) func(*api.ServiceSpec) {
		return func(s *api.ServiceSpec) {
			s.Mode, s.Replicas, s.Placement.Constraints = api.ModeGlobal, 0, []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: hostname}}
		}
	}
	for name, tt := range map[string]struct {
		spec  func(*api.ServiceSpec)
		begin func(*cluster)
	}{
		"update":                   {nil, update(toV2)},
		"update with a volume":     {database, update(toV2)},
		"update of a singleton":    {singleton, update(toV2)},
		"update and scaling down":  {func(s *api.ServiceSpec) { s.Replicas = 2 }, update(func(s *api.ServiceSpec) { s.Replicas, s.Task.Image = 1, "v2" })},
		"update that rolls back":   {nil, update(func(s *api.ServiceSpec) { s.Task.Image, s.Update.FailureAction = "broken", api.FailureRollback })},
		"change of the mode":       {nil, update(func(s *api.ServiceSpec) { globalOn("host1")(s); toV2(s) })},
		"change to replicas":       {globalOn("host0"), update(func(s *api.ServiceSpec) { s.Mode, s.Replicas, s.Task.Image = api.ModeReplicated, 1, "v2" })},
		"move of a global service": {globalOn("host0"), update(globalOn("host1"))},
		"restart":                  {nil, func(c *cluster) { c.restartTask(c.newestTask()) }},
		"drain":                    {nil, drain},
		"drain of a singleton":     {singleton, drain},
		"crash":                    {nil, crash},
		"crash of a singleton":     {singleton, crash},
		"lost node":                {nil, lose},
		"removed node":             {nil, remove},
	} {
		c := servingDatabase(tt.spec)
		old := c.newestTask().ID
		tt.begin(c)
		check := func() {
			if c.refusesClients() {
				t.Errorf("%s: clients are refused at index %d", name, c.snap.Index)
			}
		}
		next := func(t *api.Task) (api.TaskStatus, bool) {
			if t.Spec.Image == "broken" && t.Status.State == api.TaskStarting {
				return api.TaskStatus{State: api.TaskFailed, ExitCode: 1}, true
			}
			return c.withClosing(t)
		}
		check()
		if !c.settleWith(check, next) || c.serving("db") != 1 || c.newestTask().ID == old {
			t.Errorf("%s: no new task serves", name)
		}
	}
}

// A sidecar stops first, and may be the server. So the endpoint stays closed until the node of its owner opens it.
func TestOwnerOpensTheEndpointAfterItsSidecar(t *testing.T) {
	c := newCluster(1)
	c.service("db", nil)
	c.settle(func() {})
	owner := c.newestTask().ID
	c.service("logs", func(s *api.ServiceSpec) {
		s.Networks, s.EndpointMode, s.Task.NetworkMode = nil, api.EndpointNone, api.NetworkOf("blog_db")
	})
	c.settle(func() {})
	c.service("db", toV2)
	for _, step := range []struct {
		round  int
		closed bool
	}{{0, true}, {1, true}, {0, false}, {2, true}} {
		for range 20 {
			for _, t := range api.Sorted(c.snap.Tasks) {
				status, moves := c.next(t)
				if t.ID == owner && t.Desired == api.DesiredStop {
					status.State, status.Closing = api.TaskRunning, step.round
				} else if t.Desired == api.DesiredStop {
					status.Closing = 1
				}
				if moves {
					c.report(t.ID, status)
				}
			}
			c.ackAll()
			c.step()
		}
		if got := c.snap.Tasks[owner].Endpoint; got.Closed != step.closed {
			t.Fatalf("after the owner's round %d: %+v", step.round, got)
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
