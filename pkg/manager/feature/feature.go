// Package feature is the seam between orch's core and its features. The core keeps services running. A feature is
// one package below this one that returns a Feature, and pkg/node/features.go lists them all.
//
// A feature stores its state with an api.RecordKind, and its procedures are rows of pkg/api/procedures.go.
// CONTRIBUTING.md has all steps.
package feature

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/progress"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Feature has the points at which the core calls a feature. Each field but Name is optional. The core calls
// features in the order of their list.
type Feature struct {
	// Name is for the log.
	Name string

	// Check sees every change of services, stacks and nodes before it is stored. It is pure.
	Check change.Check
	// Announce sees a change that loses or exposes something, after all checks. It is pure.
	Announce change.Announcer
	// Plan is a part of each step of the leader, and of the forecast of --plan. It is pure. The forecast does not
	// advance to its wake-up.
	Plan reconcile.Step
	// Judge takes the place of progress.Of, and calls it with what the feature knows about a change. It is pure.
	Judge func(v *progress.View, c progress.Change) progress.Report

	// Preflight refuses services that the nodes cannot run, or warns. It may ask the nodes, and changes nothing.
	Preflight func(ctx context.Context, m *Manager, req *api.DeployRequest) (warnings []string, err error)
	// Configure returns the feature's part of `orch cluster update`. It may ask the nodes first.
	Configure func(ctx context.Context, m *Manager, req *api.UpdateClusterRequest) (Setting, error)
	// Limit returns the limits of a deployer's call, or refuses the procedure. Only one feature has it.
	Limit func(m *Manager, user *api.User, procedure string) (Limits, error)

	// Problems returns what is broken, for `orch top`, `orch doctor` and the web UI. A service shows only one
	// problem: the core's, or else the first of the features.
	Problems func(snap *api.Snapshot, now time.Time) []api.Problem
	// Explain adds to an answer of `orch why`.
	Explain func(snap *api.Snapshot, now time.Time, why *api.Why)
	// Facts adds what `orch doctor` checks once for the whole cluster.
	Facts func(snap *api.Snapshot, now time.Time, facts *api.NodeFacts)
	// Exposed returns what a person must replace after a break-in on a worker or on a manager, each with the way to do it.
	Exposed func(snap *api.Snapshot, role api.Role) []string
	// Gauges returns the feature's metrics. Every manager reports them for the whole cluster.
	Gauges func(snap *api.Snapshot, now time.Time) ([]Gauge, error)

	// ServeManager adds the procedures that managers answer, and ServeNode the procedures that every node answers.
	// Callers are already authorized and forwarded as the procedure's row in pkg/api says.
	ServeManager func(mux *rpc.Mux, m *Manager)
	ServeNode    func(mux *rpc.Mux)

	// Loops run until ctx ends: RunLeader during each term as leader, RunManager on each manager, RunNode on each
	// node. An error of RunManager or RunNode stops the daemon.
	RunLeader  func(ctx context.Context, m *Manager)
	RunManager func(ctx context.Context, m *Manager) error
	RunNode    func(ctx context.Context) error
}

// Sooner returns the earlier of two times, such as the wake-ups of a Plan. Zero means never.
func Sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Setting changes next, a copy of snap.Cluster. It may be called again with a newer state.
type Setting func(snap *api.Snapshot, next *api.Cluster) (warnings []string, err error)

// Gauge is the present value of one series of a metric. The series of a metric have the same Help and label names.
type Gauge struct {
	Name   string // without the prefix "orch_"
	Help   string
	Labels map[string]string
	Value  float64
}

// List has the features of a node.
type List []Feature

// Checks returns the features' checks.
func (l List) Checks() (checks []change.Check) {
	for _, f := range l {
		if f.Check != nil {
			checks = append(checks, f.Check)
		}
	}
	return checks
}

// Announcers returns the features that tell of lapses.
func (l List) Announcers() (announcers []change.Announcer) {
	for _, f := range l {
		if f.Announce != nil {
			announcers = append(announcers, f.Announce)
		}
	}
	return announcers
}

// Steps returns the features' planners.
func (l List) Steps() (steps []reconcile.Step) {
	for _, f := range l {
		if f.Plan != nil {
			steps = append(steps, f.Plan)
		}
	}
	return steps
}

// Judge returns the outcome of a change.
func (l List) Judge(v *progress.View, c progress.Change) progress.Report {
	for _, f := range l {
		if f.Judge != nil {
			return f.Judge(v, c)
		}
	}
	return progress.Of(v, c)
}

// Preflight returns the features' warnings, or the first refusal.
func (l List) Preflight(ctx context.Context, m *Manager, req *api.DeployRequest) (warnings []string, _ error) {
	for _, f := range l {
		if f.Preflight == nil {
			continue
		}
		found, err := f.Preflight(ctx, m, req)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, found...)
	}
	return warnings, nil
}

// Configure returns the features' settings, or the first refusal.
func (l List) Configure(ctx context.Context, m *Manager, req *api.UpdateClusterRequest) (settings []Setting, _ error) {
	for _, f := range l {
		if f.Configure == nil {
			continue
		}
		setting, err := f.Configure(ctx, m, req)
		if err != nil {
			return nil, err
		}
		settings = append(settings, setting)
	}
	return settings, nil
}

// Problems returns the problems of all features.
func (l List) Problems(snap *api.Snapshot, now time.Time) (problems []api.Problem) {
	for _, f := range l {
		if f.Problems != nil {
			problems = append(problems, f.Problems(snap, now)...)
		}
	}
	return problems
}

// Exposed returns what a person must replace of all features.
func (l List) Exposed(snap *api.Snapshot, role api.Role) (steps []string) {
	for _, f := range l {
		if f.Exposed != nil {
			steps = append(steps, f.Exposed(snap, role)...)
		}
	}
	return steps
}

// Explain adds the reasons of all features.
func (l List) Explain(snap *api.Snapshot, now time.Time, why *api.Why) {
	for _, f := range l {
		if f.Explain != nil {
			f.Explain(snap, now, why)
		}
	}
}

// AddFacts adds the facts of all features.
func (l List) AddFacts(snap *api.Snapshot, now time.Time, facts *api.NodeFacts) {
	for _, f := range l {
		if f.Facts != nil {
			f.Facts(snap, now, facts)
		}
	}
}
