package scheduler

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// crashedEverywhere returns a cluster in which each of n nodes has just lost its task of a service with reservations.
func crashedEverywhere(n int) *api.Snapshot {
	var names []string
	for i := range n {
		names = append(names, fmt.Sprint("n", i))
	}
	c := newCluster(names...).service("w", func(s *api.Service) {
		s.Spec.Replicas, s.SpecVersion = n, 1
		s.Spec.Task.Reservations.NanoCPUs = billion
	})
	spec := c.Services["w"].Spec.Task
	for i, name := range names {
		c.task(fmt.Sprint("old", i), "w", i+1, name, func(t *api.Task) { t.Status.State, t.Desired, t.Spec = api.TaskFailed, api.DesiredRemove, spec })
		c.task(fmt.Sprint("new", i), "w", i+1, "", func(t *api.Task) { t.Meta.Created, t.Spec = 5, spec })
	}
	return &c.Snapshot
}

func TestCrashedTasksReturnToTheirNodes(t *testing.T) {
	snap := crashedEverywhere(20)
	changes := new(Scheduler).Plan(snap, now)
	if len(changes) != 20 {
		t.Fatalf("%d tasks are placed", len(changes))
	}
	for _, c := range changes {
		if want := snap.Tasks[api.TaskID(fmt.Sprint("old", c.Task.Slot-1))].NodeID; c.Task.NodeID != want {
			t.Errorf("slot %d gets %q, and has run on %s", c.Task.Slot, c.Task.NodeID, want)
		}
	}
}

func TestManyCrashesCostNoProduct(t *testing.T) {
	cost := func(n int) float64 {
		snap := crashedEverywhere(n)
		return testing.AllocsPerRun(1, func() { new(Scheduler).Plan(snap, now) })
	}
	if few, many := cost(100), cost(400); many > 5*few {
		t.Errorf("four times as many tasks and nodes take %.0f allocations in place of %.0f", many, few)
	}
}
