package webpages

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// maxEvents limits the list of events: it is rendered again after each change.
const maxEvents = 1000

// eventsView lists and searches the events that the manager keeps.
func eventsView(v *visit) (string, any, error) {
	kind := v.Get("kind")
	events := overview.Latest(v.Events, maxEvents, func(e *api.ClusterEvent) bool {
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
