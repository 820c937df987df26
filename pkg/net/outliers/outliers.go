// Package outliers keeps new clients away from replicas and paths that are half broken, and says why.
//
// Each node decides for the clients that enter there, from what it sees itself. So no decision needs a manager. The
// managers only collect the nodes' reports in their memory, and show them as problems.
//
//	paths.go     every node: probes the other nodes
//	ports.go     every node: judges the backends of published ports and virtual IPs
//	ledger.go    managers: collects the reports
//	problems.go  managers: puts them into words
//	links.go     managers: finds the node that is to blame for bad paths
package outliers

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/outlier"
	"github.com/orch-dev/orch/pkg/rpc"
)

// callReport returns a node's report to a manager.
var callReport = api.UnaryCall[api.Empty, outlier.Report]{Path: "/orch.agent/Outliers"}

// New returns the feature. report is Watch.Report, and run is Watch.Run.
func New(report func() outlier.Report, run func(context.Context) error) feature.Feature {
	l := &ledger{}
	return feature.Feature{
		Name:     "outliers",
		Problems: l.problems,
		Explain:  l.explain,
		ServeNode: func(mux *rpc.Mux) {
			rpc.Serve(mux, callReport, func(context.Context, *api.Empty) (*outlier.Report, error) { return new(report()), nil })
		},
		RunManager: l.run,
		RunNode:    run,
	}
}

// Watch is the feature's part on a node.
type Watch struct {
	Node api.NodeID
	// View returns the view that the data plane has, nil before the first. The channel is closed at the next change.
	View      func() (*api.Snapshot, <-chan struct{})
	Dataplane Dataplane
	Routes    Routes
	OpenProbe func() (Probe, error)
	// Tables returns the kernel's tables that cannot evict.
	Tables func() []outlier.Table
	Log    *slog.Logger

	paths paths
	ports ports
}

// Dataplane is the balancer in the kernel.
type Dataplane interface {
	// TakeEvidence returns the plan in the kernel, and the news of its backends since the last call.
	TakeEvidence() (*api.NetworkPlan, map[api.FrontendKey]map[netip.Addr]loadbalancer.Evidence, error)
	// Restrain replaces the verdicts that the kernel obeys. They expire unless they are renewed.
	Restrain(map[api.FrontendKey]map[netip.Addr]loadbalancer.Verdict) error
}

// Routes is the balancer of HTTP requests. It judges responses itself, but cannot probe.
type Routes interface {
	// SetPaths replaces the paths that are not good. They expire unless they are renewed.
	SetPaths(map[api.NodeID]loadbalancer.Path)
	Ejections() outlier.Ejections
}

// Probe is a socket for probes.
type Probe interface {
	// Send returns false if the probe could not leave for a reason that is not the path's.
	Send(to netip.Addr, number uint64, at time.Duration) bool
	// Receive returns after Close.
	Receive(answered func(number uint64, sent time.Duration))
	Close() error
}

// Run probes and judges until ctx ends.
func (w *Watch) Run(ctx context.Context) error {
	var loops errgroup.Group
	loops.Go(func() error { return w.probePaths(ctx) })
	loops.Go(func() error { return w.judgePorts(ctx) })
	return loops.Wait()
}

// Report returns what the node avoids at present.
func (w *Watch) Report() outlier.Report {
	report := outlier.Report{Ejections: outlier.Sum(w.ports.ejections(), w.Routes.Ejections()), Paths: w.paths.list()}
	view, _ := w.View()
	report.Unplanned = view == nil
	for _, t := range w.Tables() {
		if float64(t.Used) >= nearlyFull*float64(t.Size) {
			report.Tables = append(report.Tables, t)
		}
	}
	return report
}

// nearlyFull is the fill from which a table is a problem.
const nearlyFull = 0.8
