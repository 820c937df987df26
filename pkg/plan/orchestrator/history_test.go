package orchestrator_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A task's history lists its events in order.
func TestHistory(t *testing.T) {
	c := newCluster(2)
	c.service("web", nil)
	c.settle(func() {})
	first := api.Sorted(c.snap.Tasks)[0]
	c.changeNode(first.NodeID, func(n *api.Node) { n.Availability = api.AvailabilityDrain })
	c.settle(func() {})
	var got [][]string
	for _, task := range api.Sorted(c.snap.Tasks) {
		var events []string
		for _, e := range task.History {
			events = append(events, e.What)
		}
		got = append(got, events)
	}
	want := [][]string{{
		"created",
		"placed on host0: 2 of 2 nodes suited, this one had 0 tasks of the service and 0 in all",
		"ready, gets connections",
		"draining, gets no new connections: node host0 is drained",
		"stopping: no node sends new connections any more",
	}, {
		"created: node host0 is drained",
		"placed on host1: 1 of 2 nodes suited, this one had 0 tasks of the service and 0 in all",
		"ready, gets connections",
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("histories (-want +got):\n%s", diff)
	}
	if !slices.IsSortedFunc(first.History, func(a, b api.Event) int { return a.At.Compare(b.At) }) {
		t.Error("the history is not in order")
	}
}
