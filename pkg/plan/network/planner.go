package network

import (
	"net/netip"

	"github.com/orch-dev/orch/pkg/api"
)

// Input is all that a node's network depends on. Plan describes the fields.
type Input struct {
	View     *api.Snapshot
	Node     api.NodeID
	Suspects map[api.NodeID]bool
	Links    map[api.TaskID]int
	// Local has the addresses that the node's kernel has now. They count before the node's report has reached the View.
	Local []netip.Prefix
}

// Result has what Plan and Names return. Results share memory, so the caller must not change their lists and maps.
type Result struct {
	Plan api.NetworkPlan
	Zone api.Zone
}

// Planner plans one node's network for a series of states. Each service has its share of the result: its endpoints,
// its frontends and its names. The planner computes only the shares whose inputs have changed, and the first plan is
// one in which all have. The zero value is ready.
type Planner struct {
	in    Input // its view has the departing services
	tasks TaskIndex
	lists ListReader
	shares
}

// shares is the last result, with what each service has contributed to it.
type shares struct {
	result      Result
	networks    numbers
	routed      map[api.ServiceID][]uint32 // see routedNetworks
	named       map[api.ServiceID][]uint32 // see namedNetworks
	forwardAuth bool                       // see mayAsk
	endpoints   merged[endpoint]
	frontends   merged[frontend]
}

// Plan returns the result for a state. If changed is false, it differs from the last one only in its Generation.
func (p *Planner) Plan(in Input) (r Result, changed bool) {
	in.View = withDeparting(in.View)
	c := changesOf(p.in, in)
	p.in = in
	p.tasks.Update(in.View)
	if c.all {
		p.planCluster()
		c.services = p.allServices()
	}
	changed = c.all || c.links || len(c.services) > 0
	if changed {
		p.planRouted(c.services)
		p.planEndpoints(c.services)
		p.planFrontends(c.services)
		p.planRules()
		p.planZone(c)
	}
	p.result.Plan.Generation = in.View.Index
	return p.result, changed
}

// planCluster begins a result with the parts that depend on no service and no task.
func (p *Planner) planCluster() {
	view := p.in.View
	p.shares = shares{
		result:   Result{emptyPlan(view, p.in.Node), emptyZone(view)},
		networks: networkNumbers(view),
		routed:   map[api.ServiceID][]uint32{},
		named:    map[api.ServiceID][]uint32{},
	}
}

// allServices includes the removed services that still have tasks.
func (p *Planner) allServices() serviceSet {
	all := make(serviceSet, len(p.in.View.Services))
	for id := range p.in.View.Services {
		all[id] = true
	}
	for id := range p.tasks.byService {
		all[id] = true
	}
	return all
}

// ownTasks returns the tasks of the planned node.
func (p *Planner) ownTasks() []*api.Task { return p.tasks.OnNode(p.in.Node) }
