package reboot

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

var night = time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)

func (s *state) step(run string, step api.RebootStep, id api.NodeID) ([]api.Change, error) {
	return PlanStep(s.Snapshot, &api.RebootRequest{Run: run, Job: "job", Step: step, Node: id}, false, api.Author{}, night)
}

func TestMachineThatDiesInItsTurnKeepsIt(t *testing.T) {
	s := newState(t)
	s.commit(s.step("first", api.RebootTake, "n1"))
	s.edit("n1", func(n *api.Node) { n.State = api.NodeDown })
	s.commit(s.step("first", api.RebootGiveBack, "n1"))
	s.commit(s.step("first", api.RebootPause, ""))
	s.want(api.AvailabilityActive, "")
	if _, err := s.step("second", api.RebootTake, "n2"); !strings.Contains(fmt.Sprint(err), "n1 has not returned") {
		t.Errorf("the next run takes n2: %v", err)
	}
}

// A service that was broken before holds up no round. One that a turn has broken also holds up the repeated command.
func TestHarmOutlastsARun(t *testing.T) {
	s := newState(t)
	fail := func(name string) {
		svc := &api.Service{ID: api.ServiceID(name), Spec: api.ServiceSpec{Name: name, Replicas: 1}}
		s.commit([]api.Change{{Service: svc}, {Task: &api.Task{ID: api.TaskID(name), ServiceID: svc.ID, Slot: 1, Status: api.TaskStatus{State: api.TaskFailed}}}}, nil)
	}
	fail("old")
	s.commit(s.step("first", api.RebootTake, "n1"))
	fail("web")
	s.commit(s.step("first", api.RebootPause, ""))
	r, err := RoundFor(s.Snapshot, "second", "job", night)
	if err != nil {
		t.Fatal(err)
	}
	if harm := r.Harm(s.Snapshot); harm != "web lacks tasks that it had before" {
		t.Errorf("the harm is %q", harm)
	}
}

func TestRepeatedCommandLooksAgain(t *testing.T) {
	for name, lastSteps := range map[string][]api.RebootStep{
		"it gave the node back": {api.RebootGiveBack, api.RebootPause},
		"it was interrupted":    {api.RebootPause},
		"it was killed":         nil,
	} {
		t.Run(name, func(t *testing.T) {
			s := newState(t)
			s.now = night
			for _, name := range []string{"removed", "mended", "old"} {
				s.addService(name, "n2")
				s.addTask(name, "n2", api.TaskFailed)
			}
			s.addService("displaced", "n1")
			s.addService("dependant", "n2", api.Dependency{Service: "displaced"})
			s.addService("unrelated", "n2")
			s.commit(s.step("first", api.RebootTake, "n1"))
			for _, step := range lastSteps {
				s.commit(s.step("first", step, "n1"))
			}
			s.commit([]api.Change{{Service: s.Services["removed"], Delete: true}}, nil)
			s.addTask("mended", "n2", api.TaskRunning)
			s.addService("deployed", "n1")
			s.addTask("deployed", "n1", api.TaskStarting)
			for _, name := range []string{"displaced", "dependant", "unrelated"} {
				s.addTask(name, "n2", api.TaskFailed)
			}
			for _, run := range []string{"", "second"} { // the plan has no run
				r, err := RoundFor(s.Snapshot, run, "job", night.Add(RunLease))
				if err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff([]string{"deployed", "old", "unrelated"}, r.Lacking); diff != "" {
					t.Errorf("the services that the run %q excuses (-want +got):\n%s", run, diff)
				}
			}
		})
	}
}

func TestRepeatedCommandExcusesNoTaskThatFailsOnThePatchedMachine(t *testing.T) {
	s := newState(t)
	s.now = night
	s.addService("web", "n2")
	s.commit(PlanStep(s.Snapshot, &api.RebootRequest{Run: "first", Job: "job", Step: api.RebootTake, Node: "n1", Boot: "boot"}, false, api.Author{}, night))
	s.commit(s.step("first", api.RebootPause, ""))
	s.tell("n1", Announce, Leave, Return)
	s.addTask("web", "n1", api.TaskFailed)
	s.commit(s.step("second", api.RebootRenew, ""))
	if got := lackedBefore(s.Snapshot); len(got) > 0 {
		t.Errorf("the second run excuses %v", got)
	}
}
