package change

import (
	"fmt"
	"reflect"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// A database on a shared directory becomes a singleton: see pkg/plan/database. That replaces its task. So a deploy does
// it at once, but another edit only if it starts a new task anyway.

// SettleSingleton returns the spec of an edit by hand, as a singleton if its database needs that, and otherwise as
// its user has declared it. old is nil for a new service.
func (p *Plan) SettleSingleton(old *api.Service, spec api.ServiceSpec) api.ServiceSpec {
	if old == nil {
		return p.deploySingleton(nil, spec)
	}
	startsTask := old.Spec.Replicas == 0 || !old.Spec.SameTasks(&spec) || !old.Spec.SameConstraints(&spec)
	spec = database.WithoutAutoSingleton(spec, &old.Spec)
	if startsTask {
		return p.deploySingleton(old, spec)
	}
	return p.keepSingleton(old, spec)
}

// deploySingleton is SettleSingleton for a spec as its user has declared it.
func (p *Plan) deploySingleton(old *api.Service, spec api.ServiceSpec) api.ServiceSpec {
	if _, undecided := database.Undecided(&spec); !undecided || staysSingleton(old, &spec) {
		return p.keepSingleton(old, spec)
	}
	state := database.Read(p.after, p.survey.Paths)
	dir, movable := state.Movable(&spec)
	if movable && spec.Replicas > 0 && state.Scope(dir) == database.Shared {
		if old == nil || !database.IsAutoSingleton(&old.Spec) {
			p.Warn("%s", p.becomesSingleton(spec.Name, dir))
		}
		return database.AsAutoSingleton(spec)
	}
	return p.keepSingleton(old, spec)
}

// keepSingleton returns a declared spec as a singleton if orch has made old one, and the reason still holds.
func (p *Plan) keepSingleton(old *api.Service, spec api.ServiceSpec) api.ServiceSpec {
	if staysSingleton(old, &spec) {
		return database.AsAutoSingleton(spec)
	}
	if old != nil && database.IsAutoSingleton(&old.Spec) && !spec.Task.Singleton {
		p.Warn("service %s is no longer a singleton", spec.Name)
	}
	return spec
}

// staysSingleton reports whether orch has made old a singleton, and the declared spec changes none of the reasons.
// It does not look at the nodes: a node that is away or removed must not restart a database.
func staysSingleton(old *api.Service, spec *api.ServiceSpec) bool {
	if old == nil || !database.IsAutoSingleton(&old.Spec) {
		return false
	}
	dir, undecided := database.Undecided(spec)
	had, wasServer := database.RecognizeService(&old.Spec).Files()
	if !undecided || !wasServer {
		return false
	}
	sameMount := had.Mount.Source == dir.Mount.Source && reflect.DeepEqual(had.Mount.DriverOptions, dir.Mount.DriverOptions)
	return sameMount && old.Spec.SameConstraints(spec)
}

// becomesSingleton says why a service is now a singleton, and what that costs.
func (p *Plan) becomesSingleton(name string, dir database.Directory) string {
	cost := "Without a quorum of managers, the database stops"
	if cluster := p.after.Cluster; cluster != nil && cluster.FenceLease() > 0 {
		cost += fmt.Sprintf(" after %v", cluster.FenceLease())
	}
	if len(p.after.Managers()) < 3 {
		cost += ", and this cluster loses its quorum with one manager"
	}
	return fmt.Sprintf("service %s runs as a singleton, because its database is on %v, which all nodes share: no second server starts while the first may still run. "+
		"%s. To turn that off, set x-orch: {singleton: false}, or the label %s=%s", name, dir, cost, api.SingletonLabel, api.SingletonNever)
}
