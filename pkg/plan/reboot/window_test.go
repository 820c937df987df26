package reboot

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
)

func TestWindowOfATurn(t *testing.T) {
	for name, c := range map[string]struct {
		boot   string // of the last step
		isDown bool
		after  time.Duration
		want   bool
	}{
		"the command runs":                 {after: RunLease / 2, want: true},
		"the run was killed":               {after: RunLease},
		"the machine dies in the command":  {isDown: true},
		"it reboots, and cannot tell that": {boot: "boot", isDown: true, after: 4 * time.Minute, want: true},
		"it stays away":                    {boot: "boot", isDown: true, after: 5 * time.Minute},
		"the clock has gone back":          {boot: "boot", isDown: true, after: -time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			snap := newState(t).Snapshot
			commit := func(changes []api.Change, err error) {
				if err != nil {
					t.Fatal(err)
				}
				snap = store.After(snap, changes)
				changes, _ = Step(snap, night, nil)
				snap = store.After(snap, changes)
			}
			for _, boot := range []string{"", c.boot} {
				commit(PlanStep(snap, &api.RebootRequest{Run: "run", Step: api.RebootTake, Node: "n1", Boot: boot}, false, api.Author{}, night))
			}
			if c.isDown {
				n := *snap.Nodes["n1"]
				n.State = api.NodeDown
				commit([]api.Change{{Node: &n}}, nil)
			}
			if got := PlannedAt(snap, night.Add(c.after)).Reboots("n1"); got != c.want {
				t.Errorf("the reboot goes as planned: %t, want %t", got, c.want)
			}
		})
	}
}

func TestMachineThatRebootsAgainAndAgain(t *testing.T) {
	s := newState(t)
	reboot := func() (isPlanned bool) {
		s.tell("n1", Announce, HandOver, Leave)
		s.edit("n1", func(n *api.Node) { n.State = api.NodeDown })
		isPlanned = PlannedAt(s.Snapshot, s.now).Reboots("n1")
		s.now = s.now.Add(time.Minute)
		s.tell("n1", Return)
		s.edit("n1", func(n *api.Node) { n.State = api.NodeReady })
		return isPlanned
	}
	var got []bool
	for _, staysUp := range []time.Duration{time.Minute, time.Minute, time.Minute, time.Hour, 0} {
		got = append(got, reboot())
		s.now = s.now.Add(staysUp)
	}
	if diff := cmp.Diff([]bool{true, true, false, false, true}, got); diff != "" {
		t.Errorf("the planned reboots (-want +got):\n%s", diff)
	}
}

// addService adds a service whose only slot has a running task on a node.
func (s *state) addService(name string, node api.NodeID, dependsOn ...api.Dependency) {
	spec := api.ServiceSpec{Name: name, Replicas: 1, DependsOn: dependsOn}
	s.commit([]api.Change{{Service: &api.Service{ID: api.ServiceID(name), Spec: spec}}}, nil)
	s.addTask(name, node, api.TaskRunning)
}

func (s *state) addTask(service string, node api.NodeID, state api.TaskState) {
	t := &api.Task{
		ID: api.TaskID(fmt.Sprint("t", len(s.Tasks))), ServiceID: api.ServiceID(service), ServiceName: service, Slot: 1, NodeID: node,
		SpecVersion: s.Services[api.ServiceID(service)].SpecVersion,
		Desired:     api.DesiredRun, Status: api.TaskStatus{State: state}, CreatedAt: s.now, ReadySince: s.now,
	}
	if state.Terminal() {
		t.EndedAt = s.now
	}
	s.commit([]api.Change{{Task: t}}, nil)
}

func (s *state) crashLoop(service string, node api.NodeID) {
	for range 3 {
		s.addTask(service, node, api.TaskFailed)
	}
}

func TestRebootExplainsNoEarlierCrashLoop(t *testing.T) {
	s := newState(t)
	s.now = night
	s.addService("db", "n1")
	s.addService("before", "n3", api.Dependency{Service: "db"})
	s.addService("meanwhile", "n3", api.Dependency{Service: "db"})
	want := map[api.ServiceID]api.RebootEffects{"db": {Displaced: true}, "meanwhile": {LacksDependency: true}}
	s.crashLoop("before", "n3")
	s.tell("n1", Announce)
	s.crashLoop("meanwhile", "n3")
	for _, next := range []api.NodeID{"n1", "n2"} { // the second window begins during both crash loops
		s.tell(next, Announce, Leave)
		if diff := cmp.Diff(want, PlannedAt(s.Snapshot, s.now).Effects()); diff != "" {
			t.Errorf("when %s has shut down (-want +got):\n%s", next, diff)
		}
	}
}

func TestTurnIsNoPartOfARebootLoop(t *testing.T) {
	s := newState(t)
	s.now = night
	s.commit(s.step("run", api.RebootTake, "n1"))
	var got []bool
	for range 4 { // the turn, and three plain reboots
		s.tell("n1", Announce, HandOver, Leave)
		got = append(got, PlannedAt(s.Snapshot, s.now).Reboots("n1"))
		if isPlanned := got[len(got)-1]; IsInLoop(s.Snapshot, "n1", s.now) == isPlanned {
			t.Errorf("reboot %d: both planned and in a loop are %t", len(got), isPlanned)
		}
		s.tell("n1", Return)
		s.now = s.now.Add(time.Minute)
	}
	if diff := cmp.Diff([]bool{true, true, true, false}, got); diff != "" {
		t.Errorf("the planned reboots (-want +got):\n%s", diff)
	}
}
