package risks

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/risk"
)

const (
	// A glance reuses the nodes' answers for answersAge, and waits for new ones for glanceTimeout.
	answersAge    = 30 * time.Second
	glanceTimeout = time.Second

	// A forecast's work is the number of nodes times the number of tasks. Beyond smallWork, a glance reuses the last
	// forecast for agePerWork times the work: 40 s for 20 nodes with 1,000 tasks.
	smallWork  = 5_000
	agePerWork = 2 * time.Millisecond

	// scrapeAge is how long scrapes reuse a forecast whose state and facts have not changed. Time alone changes little
	// but the forecast's words, and a scrape only counts.
	scrapeAge = 5 * time.Minute
)

// pastGlance is a forecast of all nodes, with its input.
type pastGlance struct {
	report *api.RiskReport
	state  *api.Snapshot
	facts  risk.Facts
}

// hasInput reports whether the forecast is younger than age, and only the time has changed since.
func (g *pastGlance) hasInput(in risk.Input, age time.Duration) bool {
	return in.Now.Sub(g.report.At).Abs() < age && in.Snapshot == g.state && reflect.DeepEqual(in.Facts, g.facts)
}

// isGoodFor reports whether a cluster is large, and no node and no mirror has changed since a recent forecast.
func (g *pastGlance) isGoodFor(snap *api.Snapshot, now time.Time) bool {
	work := len(snap.Nodes) * len(snap.Tasks)
	if work <= smallWork || now.Sub(g.report.At).Abs() >= time.Duration(work)*agePerWork {
		return false
	}
	return !slices.ContainsFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool { return n.Meta.Modified > g.state.Index }) &&
		!slices.ContainsFunc(api.Sorted(api.Mirrors.Encoded(snap)), func(r *api.Record) bool { return r.Meta.Modified > g.state.Index })
}

func (f *Forecaster) recentAnswers(ctx context.Context, m *feature.Manager) *answers {
	if known := f.answers.Load(); known != nil && m.Now().Sub(known.at).Abs() <= answersAge && known.covers(m.Replica.Snapshot()) {
		return known
	}
	return f.ask(ctx, m, glanceTimeout)
}

// glanceAtData is the glance of a deploy. It is always new, and only has the nodes where the stack has mounts. It
// has none in a cluster of one machine, which is not nagged.
func (f *Forecaster) glanceAtData(ctx context.Context, m *feature.Manager, stack string) (*api.RiskReport, error) {
	snap, hasData := m.Replica.Snapshot(), map[api.NodeID]bool{}
	for _, t := range snap.Tasks {
		if t.Stack == stack && len(t.Spec.Mounts) > 0 && len(snap.Nodes) > 1 {
			hasData[t.NodeID] = true
		}
	}
	return f.forecast(ctx, m, cmp.Or(f.answers.Load(), &answers{}), func(n *api.Node) bool { return hasData[n.ID] })
}

// glance returns a forecast of all nodes, which the caller must not change. Callers share one forecast, and it goes on
// without them, so that the next one finds it. A forecast with the same input serves until it has the given age.
func (f *Forecaster) glance(ctx context.Context, m *feature.Manager, age time.Duration) (*api.RiskReport, error) {
	snap := m.Replica.Snapshot()
	if last := f.lastGlance.Load(); last != nil && last.isGoodFor(snap, m.Now()) {
		return last.report, nil
	}
	done := f.glances.DoChan("", func() (any, error) {
		known := f.recentAnswers(context.WithoutCancel(ctx), m)
		f.busy.Lock()
		defer f.busy.Unlock()
		f.renewGlance(known.addTo(f.Input(m)), age)
		return nil, nil
	})
	select {
	case <-done:
		return f.lastGlance.Load().report, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// renewGlance makes a forecast of all nodes, unless the last one has the same input and is younger than age.
func (f *Forecaster) renewGlance(in risk.Input, age time.Duration) {
	if last := f.lastGlance.Load(); last != nil && last.hasInput(in, age) {
		return
	}
	f.lastGlance.Store(&pastGlance{report: risk.Forecast(in, find.Nodes(in.Snapshot)), state: in.Snapshot, facts: in.Facts})
}
