package outliers

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

const (
	askInterval = 5 * time.Second
	// reportLife is how long a report counts. A node behind a lossy path misses some questions.
	reportLife = 30 * time.Second
)

// ledger has the nodes' latest reports, in a manager's memory. Its zero value is empty.
type ledger struct {
	mu      sync.Mutex
	reports map[api.NodeID]received
	// signs counts in how many of the latest rounds in a row each node has shown that it is alive.
	signs map[api.NodeID]int
}

type received struct {
	*outlier.Report
	at time.Time
}

// run asks the nodes until ctx ends.
func (l *ledger) run(ctx context.Context, m *feature.Manager) error {
	for wait.Sleep(ctx, askInterval) {
		nodes := find.ReadyNodes(m.Replica.LastKnown(), find.AnyNode)
		l.add(feature.AskNodes(ctx, m, callReport, nodes, &api.Empty{}, feature.CheckTimeout), m.Timestamp())
	}
	return nil
}

func (l *ledger) add(answers *api.Answers[outlier.Report], now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reports == nil {
		l.reports = make(map[api.NodeID]received)
	}
	signs := make(map[api.NodeID]int)
	for _, a := range answers.Nodes {
		if a.Answer == nil {
			continue
		}
		l.reports[a.Node], signs[a.Node] = received{a.Answer, now}, l.signs[a.Node]+1
		for _, p := range a.Answer.Paths {
			if p.State != loadbalancer.PathSilent {
				signs[p.Node] = l.signs[p.Node] + 1
			}
		}
	}
	l.signs = signs
	maps.DeleteFunc(l.reports, func(_ api.NodeID, r received) bool { return now.Sub(r.at).Abs() > reportLife })
}

// nodeReport is a report with its node.
type nodeReport struct {
	*outlier.Report
	node *api.Node
}

// current returns the reports of the ready nodes, by host name.
func (l *ledger) current(snap *api.Snapshot) (reports []nodeReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range find.ReadyNodes(snap, find.AnyNode) {
		if r, known := l.reports[n.ID]; known {
			reports = append(reports, nodeReport{r.Report, n})
		}
	}
	return reports
}

// isAlive reports whether a node has answered this manager or some node's probes, in the last two rounds. The state may call
// a dead node ready, while there is no leader or during a long lease. And one that has just returned still has silent paths.
func (l *ledger) isAlive(id api.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.signs[id] >= 2
}
