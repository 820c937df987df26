package ui

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
)

// latestEvents returns at most limit matching events, newest first.
func (v *visit) latestEvents(limit int, matches func(*api.ClusterEvent) bool) (events []api.ClusterEvent) {
	for _, e := range slices.Backward(v.Events) {
		if len(events) == limit {
			break
		}
		if matches(&e) {
			events = append(events, e)
		}
	}
	return events
}

// maxEvents limits the list of events: it is rendered again after each change.
const maxEvents = 1000

// eventsView lists and searches the events that the manager keeps.
func eventsView(v *visit) (string, any, error) {
	kind := v.Get("kind")
	events := v.latestEvents(maxEvents, func(e *api.ClusterEvent) bool {
		return (kind == "" || kind == string(e.Kind) || kind == "failure" && overview.Failed(*e)) && contains(v.Get("q"), e.Name, e.Node, e.What, e.Why, e.By.String())
	})
	return "Events", struct {
		table[api.ClusterEvent]
		Kinds []string
		Cut   bool // older events may match too
	}{
		newList(v.address, events),
		[]string{"failure", "service", "task", "node", "network", "secret", "config"},
		len(events) == maxEvents,
	}, nil
}
