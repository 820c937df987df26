package risks

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/risk"
)

// Scrapes share a forecast until its state or one of its facts changes. So it does not matter who leads.
func TestForecastsOfScrapes(t *testing.T) {
	state := (&api.Snapshot{}).With([]api.Change{{Cluster: &api.Cluster{}}})
	input := func() risk.Input {
		return risk.Input{Input: change.Input{Snapshot: state, Now: time.Unix(1000, 0)}, Facts: risk.Facts{Voteless: []api.NodeID{"a"}}}
	}
	for name, c := range map[string]struct {
		change func(*risk.Input)
		age    time.Duration
		isNew  bool
	}{
		"a later scrape":      {func(in *risk.Input) { in.Now = in.Now.Add(scrapeAge - 1) }, scrapeAge, false},
		"a much later scrape": {func(in *risk.Input) { in.Now = in.Now.Add(scrapeAge) }, scrapeAge, true},
		"a command":           {func(*risk.Input) {}, 0, true},
		"a silent node":       {func(in *risk.Input) { in.Silent = []api.NodeID{"b"} }, scrapeAge, true},
		"another state with the same index, as without a leader": {func(in *risk.Input) {
			in.Snapshot = state.With([]api.Change{{Cluster: &api.Cluster{}}})
		}, scrapeAge, true},
	} {
		var f Forecaster
		f.renewGlance(input(), scrapeAge)
		first, next := f.lastGlance.Load(), input()
		c.change(&next)
		f.renewGlance(next, c.age)
		if isNew := f.lastGlance.Load() != first; isNew != c.isNew {
			t.Errorf("%s: a new forecast: %t", name, isNew)
		}
	}
}
