// Package errorrate judges services by what their clients get. It reports a service that fails many requests as broken,
// and gives a verdict on an update whose new tasks serve clearly worse than the old ones. It also makes an update
// wait for the first clients of its new tasks. pkg/plan/orchestrator acts on both.
//
// Each manager collects the nodes' counts in its own memory, so a new leader knows the last minutes too.
package errorrate

import (
	"context"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// Managers ask the nodes every awaitInterval while an update awaits clients, every updateInterval during other
	// updates, and otherwise every restInterval.
	awaitInterval  = 250 * time.Millisecond
	updateInterval = time.Second
	restInterval   = 5 * time.Second
	// askTimeout limits the wait for a node. The next answer of a slower node includes the missed counts.
	askTimeout = time.Second
)

// Config is what the feature needs from its node: the totals of api.ClientTotals.
type Config struct {
	Responses   func() []api.TaskResponses
	Connections func() (map[netip.Addr]api.Connections, error)
}

// New returns the feature.
func New(cfg Config) feature.Feature {
	l := &ledger{}
	return feature.Feature{
		Name:       "judge",
		Check:      check,
		Problems:   l.problems,
		ServeNode:  func(mux *rpc.Mux) { rpc.Serve(mux, api.CallClientTotals, cfg.totals) },
		RunManager: l.collect,
		RunLeader:  l.lead,
	}
}

func (cfg Config) totals(context.Context, *api.Empty) (*api.ClientTotals, error) {
	connections, err := cfg.Connections()
	if err != nil {
		return nil, err
	}
	return &api.ClientTotals{Responses: cfg.Responses(), Connections: connections}, nil
}

// check warns where fail_on_errors has no effect.
func check(p *change.Plan) error {
	for _, svc := range p.ChangedIn(func(old, next *api.ServiceSpec) bool { return old.FailOnErrors != next.FailOnErrors }) {
		if svc.Spec.FailOnErrors && svc.Spec.Mode.Job() {
			p.Warn("service %s: fail_on_errors has no effect, because a job has no rolling updates", svc.Spec.Name)
		}
	}
	return nil
}

// collect keeps the ledger until ctx ends.
func (l *ledger) collect(ctx context.Context, m *feature.Manager) error {
	var asked time.Time
	for pause := updateInterval; wait.Sleep(ctx, pause); {
		snap := m.Replica.LastKnown()
		interval := intervalFor(snap, m.Leads(), m.Now())
		pause = min(interval, updateInterval)
		if interval == restInterval && m.Now().Sub(asked) < restInterval {
			continue
		}
		asked = m.Now()
		answers := ask(ctx, m, snap)
		l.add(m.Replica.LastKnown(), answers, m.Now())
		l.added.Wake()
	}
	return nil
}

// intervalFor returns the time between two rounds. Only the leader hurries, and not for an update that has waited
// for long, as for a migration or a large image.
func intervalFor(snap *api.Snapshot, leads bool, now time.Time) time.Duration {
	interval := restInterval
	for _, svc := range snap.Services {
		if !judged(svc) {
			continue
		}
		if leads && svc.Update.AwaitsClients && now.Sub(svc.Update.Since) < time.Minute {
			return awaitInterval
		}
		interval = updateInterval
	}
	return interval
}

// lead stores the judgements after each round, and as soon as an update starts: its first new task may be ready
// before the next round.
func (l *ledger) lead(ctx context.Context, m *feature.Manager) {
	var seen api.Index
	for ctx.Err() == nil {
		changed := m.Replica.Changed()
		added := l.added.Changed()
		if newest := newestJudged(m.Replica.Snapshot()); newest > seen {
			seen = newest
			_, err := m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
				return l.judgements(snap, m.Acked(snap), m.Now()), nil
			})
			if err != nil && ctx.Err() == nil {
				m.Log.Warn("cannot store the verdict on an update; will retry", "err", err)
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-added:
			seen = 0
		}
	}
}

// newestJudged returns the latest change of a service whose update is judged; 0 if there is none.
func newestJudged(snap *api.Snapshot) (newest api.Index) {
	for _, svc := range snap.Services {
		if judged(svc) {
			newest = max(newest, svc.Meta.Modified)
		}
	}
	return newest
}

// ask returns the totals of the nodes that answer.
func ask(ctx context.Context, m *feature.Manager, snap *api.Snapshot) map[api.NodeID]*api.ClientTotals {
	nodes := find.ReadyNodes(snap, find.AnyNode)
	totals := make(map[api.NodeID]*api.ClientTotals)
	for _, a := range feature.AskNodes(ctx, m, api.CallClientTotals, nodes, &api.Empty{}, askTimeout).Nodes {
		if a.Answer != nil {
			totals[a.Node] = a.Answer
		}
	}
	return totals
}
