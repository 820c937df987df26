// Package risks is the feature that answers `orch risks`. pkg/plan/risk makes the forecast, beside the queue of writes.
//
//	risks.go    the procedures and the metrics
//	glance.go   a cheap forecast for lists, the web UI and scrapes
//	facts.go    what a forecast needs beside the state
package risks

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what the feature needs from other features.
type Config struct {
	Addresses func(*api.Snapshot, time.Time) ([]api.AddressEntry, error)
	// Stores and OfferMirrors may ask the nodes.
	Stores       func(context.Context, *feature.Manager) []risk.Store
	OfferMirrors func(ctx context.Context, m *feature.Manager, snap *api.Snapshot, stack string, volumes []string) map[string]risk.MirrorOffer
	// FailingBackups returns the mirrored volumes whose backups fail.
	FailingBackups func(*api.Snapshot) []string
	// Targets reports whether a target gets messages, and whether one gets heartbeats.
	Targets func(*api.Snapshot) (messages, heartbeats bool)
}

// Forecaster makes a node's forecasts.
type Forecaster struct {
	Config

	manager    atomic.Pointer[feature.Manager] // nil on a worker
	answers    atomic.Pointer[answers]
	lastGlance atomic.Pointer[pastGlance]
	glances    singleflight.Group
	busy       wait.Mutex // keeps the forecasts of many callers to one CPU
}

// New returns the feature.
func New(f *Forecaster) feature.Feature {
	return feature.Feature{
		Name:   "risks",
		Gauges: f.gauges,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			rpc.Serve(mux, api.CallRisks, func(ctx context.Context, req *api.RisksRequest) (*api.RiskReport, error) { return f.risks(ctx, m, req) })
			rpc.Serve(mux, api.CallRiskOverride, func(ctx context.Context, req *api.StackRequest) (*api.RiskOverride, error) {
				return f.override(ctx, m, req.Stack)
			})
		},
		RunManager: func(ctx context.Context, m *feature.Manager) error {
			f.manager.Store(m)
			<-ctx.Done()
			f.manager.CompareAndSwap(m, nil)
			return nil
		},
	}
}

func (f *Forecaster) risks(ctx context.Context, m *feature.Manager, req *api.RisksRequest) (report *api.RiskReport, err error) {
	snap := m.Replica.Snapshot()
	if req.Stack != "" && !find.HasServices(snap, req.Stack) {
		return nil, find.NoStack(req.Stack)
	}
	selected := find.AnyNode
	if req.Node != "" {
		node, err := find.Node(snap, req.Node)
		if err != nil {
			return nil, err
		}
		selected = func(n *api.Node) bool { return n.ID == node.ID }
	}
	switch {
	case !req.Glance || req.Node != "":
		awaitSignsOfLife(ctx, m)
		report, err = f.forecast(ctx, m, f.ask(ctx, m, feature.CheckTimeout), selected)
	case req.Stack != "":
		report, err = f.glanceAtData(ctx, m, req.Stack)
	default:
		report, err = f.glance(ctx, m, 0)
	}
	if err != nil || req.Stack == "" {
		return report, err
	}
	return risk.OfStack(snap, report, req.Stack), nil
}

// forecast rehearses the loss of each selected node.
func (f *Forecaster) forecast(ctx context.Context, m *feature.Manager, known *answers, selected func(*api.Node) bool) (*api.RiskReport, error) {
	f.busy.Lock()
	defer f.busy.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	in := known.addTo(f.Input(m))
	return risk.Forecast(in, slices.DeleteFunc(find.Nodes(in.Snapshot), func(n *api.Node) bool { return !selected(n) })), nil
}

func (f *Forecaster) override(ctx context.Context, m *feature.Manager, stack string) (*api.RiskOverride, error) {
	if stack == "" {
		return nil, api.Errorf(api.CodeInvalid, "an override is for one stack: name it")
	}
	report, err := f.risks(ctx, m, &api.RisksRequest{Stack: stack})
	if err != nil {
		return nil, err
	}
	in := f.answers.Load().addTo(f.Input(m))
	converted := risk.Convert(in.Snapshot, stack, func(v *api.VolumeImport) (bool, error) {
		size, err := feature.MeasureImport(ctx, m, v)
		return size.IsFile, err
	})
	offers := f.OfferMirrors(ctx, m, converted.Snapshot, stack, risk.Unmirrored(converted.Snapshot, stack))
	return &api.RiskOverride{YAML: risk.Override(in, stack, converted, offers, report)}, nil
}

// scrapeTimeout is how long a scrape waits for a glance. After that, it gets the previous one.
const scrapeTimeout = 2 * time.Second

func (f *Forecaster) gauges(snap *api.Snapshot, _ time.Time) (gauges []feature.Gauge, _ error) {
	m := f.manager.Load()
	if m == nil || snap.Cluster == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	_, _ = f.glance(ctx, m, scrapeAge) // its only error is the timeout
	last := f.lastGlance.Load()
	if last == nil {
		return nil, nil
	}
	report := last.report
	counts := map[api.RiskKind]float64{}
	for _, r := range overview.OpenRisks(report) {
		counts[r.Kind]++
	}
	for _, kind := range api.RiskKinds() {
		gauges = append(gauges, feature.Gauge{
			Name: "risks", Labels: map[string]string{"kind": string(kind)}, Value: counts[kind], Help: "Rows of `orch risks` that nobody has accepted.",
		})
	}
	if !m.HasLeader() { // nothing would be replaced, whatever the forecast says
		return gauges, nil
	}
	for _, n := range report.Nodes {
		g := feature.Gauge{
			Name: "node_may_go", Labels: map[string]string{"hostname": n.Hostname, "id": string(n.ID)},
			Help: "1 if the loss of the node would cost no data, no quorum and no lasting outage.",
		}
		if n.MayGo {
			g.Value = 1
		}
		gauges = append(gauges, g)
	}
	return gauges, nil
}
