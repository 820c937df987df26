package reboot

import (
	"cmp"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// state has three managers.
type state struct {
	*api.Snapshot
	t   *testing.T
	now time.Time
}

func newState(t *testing.T) *state {
	s := &state{Snapshot: store.New().Snapshot(), t: t}
	changes := []api.Change{{Cluster: &api.Cluster{ID: "c", LeaseTimeout: api.DefaultLease}}}
	for _, name := range []string{"n1", "n2", "n3"} {
		changes = append(changes, api.Change{Node: &api.Node{
			ID: api.NodeID(name), Hostname: name, Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
		}})
	}
	s.commit(changes, nil)
	return s
}

// commit also takes the leader's step.
func (s *state) commit(changes []api.Change, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	s.Snapshot = store.After(s.Snapshot, changes)
	changes, _ = Step(s.Snapshot, s.now, nil)
	s.Snapshot = store.After(s.Snapshot, changes)
}

func (s *state) tell(id api.NodeID, kinds ...NoticeKind) {
	s.t.Helper()
	for _, kind := range kinds {
		s.commit(PlanNotice(s.Snapshot, &Notice{Node: id, Kind: kind}))
	}
}

func (s *state) edit(id api.NodeID, edit func(*api.Node)) {
	n := *s.Nodes[id]
	edit(&n)
	s.commit([]api.Change{{Node: &n}}, nil)
}

// choose sets the availability of n1, as a user does.
func (s *state) choose(a api.Availability) {
	s.t.Helper()
	edit := change.UpdateNode{UpdateNodeRequest: &api.UpdateNodeRequest{Node: "n1", Availability: a}}
	plan, err := change.Make(change.Input{Snapshot: s.Snapshot, Checks: []change.Check{YieldToUser}}, edit)
	if err != nil {
		s.t.Fatal(err)
	}
	s.commit(plan.Changes, nil)
}

// want checks n1.
func (s *state) want(a api.Availability, phase Phase) {
	s.t.Helper()
	if got := s.Nodes["n1"].Availability; got != a || PhaseOf(s.Snapshot, "n1") != phase {
		s.t.Errorf("n1 has %s and the phase %q, want %s and %q", got, PhaseOf(s.Snapshot, "n1"), a, phase)
	}
}

func TestAvailabilityOutlastsAReboot(t *testing.T) {
	all := []api.Availability{api.AvailabilityActive, api.AvailabilityPause, api.AvailabilityDrain}
	for _, before := range all {
		for _, during := range append([]api.Availability{""}, all...) {
			for _, leaseEnds := range []bool{true, false} {
				s := newState(t)
				s.choose(before)
				s.tell("n1", Announce, HandOver, HandOver, Leave)
				s.want(api.AvailabilityDrain, Leaving)
				if during != "" {
					s.choose(during)
				}
				if leaseEnds {
					s.edit("n1", func(n *api.Node) { n.State = api.NodeDown })
					s.want(cmp.Or(during, before), Off)
				}
				s.tell("n1", Return, Return)
				s.want(cmp.Or(during, before), "")
			}
		}
	}
}

func TestMachinesThatShutDownTogether(t *testing.T) {
	s := newState(t)
	for _, id := range api.SortedKeys(s.Nodes) {
		s.tell(id, Announce)
	}
	s.tell("n1", HandOver, Leave)
	s.want(api.AvailabilityActive, Leaving)
	for _, id := range []api.NodeID{"n2", "n3"} {
		if why := stillNeeded(s.Snapshot, "n1"); why != string(id)+" shuts down too, and still has tasks" {
			t.Errorf("before %s has stopped its tasks: %q", id, why)
		}
		s.tell(id, Leave)
	}
	if why := stillNeeded(s.Snapshot, "n1"); why != "" {
		t.Errorf("at the end: %q", why)
	}
}

// Without a leader nothing would replace the task, and it would find its files again.
func TestNoDrainPartsATaskFromItsFiles(t *testing.T) {
	s := newState(t)
	s.commit([]api.Change{{Task: &api.Task{ID: "t", NodeID: "n1", Slot: 1, Status: api.TaskStatus{State: api.TaskRunning, AnonymousVolumes: "/data"}}}}, nil)
	s.tell("n2", Announce)
	s.tell("n1", Announce, HandOver)
	s.want(api.AvailabilityActive, Announced)
	s.tell("n2", Return)
	s.tell("n1", HandOver)
	s.want(api.AvailabilityDrain, Announced)
}

func TestNoTaskMovesToAMachineThatShutsDown(t *testing.T) {
	s := newState(t)
	s.tell("n1", Announce)
	s.tell("n2", Announce, HandOver)
	s.want(api.AvailabilityPause, Announced)
	s.tell("n1", HandOver, Leave, Return)
	s.want(api.AvailabilityActive, "")
}

// All nodes get the record of the halted tasks, so a node must not fill it at will.
func TestNodeHaltsOnlyItsOwnTasks(t *testing.T) {
	s := newState(t)
	s.addService("own", "n1")
	s.addService("foreign", "n2")
	s.tell("n1", Announce)
	for _, task := range []api.TaskID{"t0", "t1", "unknown"} {
		s.commit(PlanNotice(s.Snapshot, &Notice{Node: "n1", Kind: Halted, Task: task}))
	}
	if got := haltedOn(s.Snapshot, "n1"); len(got) != 1 || got[0] != "t0" {
		t.Errorf("the halted tasks are %q, want only t0", got)
	}
}
