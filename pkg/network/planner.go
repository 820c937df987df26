package network

import (
	"maps"
	"net/netip"
	"slices"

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

// Planner plans one node's network for a series of states. In a large cluster, nearly all changes are steps of tasks on
// other nodes. The planner skips a step that cannot affect this node. For any other step, it amends its last result.
// Any other change gets a whole plan. The zero value is ready.
type Planner struct {
	in       Input
	result   Result
	networks numbers
	asking   map[uint32]bool // see askingNetworks
	lists    ListReader
}

// Plan returns the result for a state. If changed is false, it differs from the last one only in its Generation.
func (p *Planner) Plan(in Input) (r Result, changed bool) {
	steps, onlySteps := remoteSteps(p.in, in)
	if changed = !onlySteps || len(steps) > 0; changed {
		if view := withDeparting(in.View); !onlySteps || !p.amend(view, in, steps) {
			p.result = Result{wholePlan(in, &p.lists), Names(in.View, in.Node)}
			p.networks, p.asking = networkNumbers(view), askingNetworks(&p.result.Zone, view)
		}
	}
	p.in, p.result.Plan.Generation = in, in.View.Index
	return p.result, changed
}

// amend brings the result up to date with steps of remote tasks. It returns false if that needs a whole plan.
func (p *Planner) amend(view *api.Snapshot, in Input, steps []step) bool {
	services, ok := servicesOf(view, steps)
	if !ok || len(p.result.Plan.Rules.Reaches) > 0 { // a reach can name any task
		return false
	}
	if p.result.Plan.Endpoints, ok = p.amendedEndpoints(view, steps); !ok {
		return false
	}
	p.amendFrontends(partOf(view, services), in)
	p.amendZone(view, services, steps)
	p.result.Plan.Rules.Trusted = TrustedProxies(view, nil)
	return true
}

// servicesOf returns the services of the steps' tasks. It returns false unless each task is only on its service's
// networks. An old task is on others after its service has changed networks.
func servicesOf(view *api.Snapshot, steps []step) (services map[api.ServiceID]*api.Service, ok bool) {
	services = make(map[api.ServiceID]*api.Service)
	for _, s := range steps {
		for _, t := range []*api.Task{s.was, s.is} {
			if t == nil {
				continue
			}
			svc := view.Services[t.ServiceID]
			if svc == nil || isOnOtherNetworks(svc) {
				return nil, false
			}
			isOther := func(id api.NetworkID) bool {
				return view.Networks[id] != nil && !slices.Contains(svc.Spec.Networks, view.Networks[id].Name)
			}
			if slices.ContainsFunc(t.Networks, isOther) {
				return nil, false
			}
			services[svc.ID] = svc
		}
	}
	return services, true
}

// partOf returns the view with only these services and their tasks.
func partOf(view *api.Snapshot, services map[api.ServiceID]*api.Service) *api.Snapshot {
	part := *view
	part.Services, part.Tasks = services, make(map[api.TaskID]*api.Task)
	for id, t := range view.Tasks {
		if services[t.ServiceID] != nil {
			part.Tasks[id] = t
		}
	}
	return &part
}

// amendedEndpoints returns false if one of the addresses belongs to two tasks.
func (p *Planner) amendedEndpoints(view *api.Snapshot, steps []step) (list []api.PlanEndpoint, ok bool) {
	list = append(make([]api.PlanEndpoint, 0, len(p.result.Plan.Endpoints)+len(steps)), p.result.Plan.Endpoints...)
	find := func(t *api.Task) (int, bool) {
		return slices.BinarySearchFunc(list, t.Endpoint.Addr, func(e api.PlanEndpoint, addr netip.Addr) int { return e.Addr.Compare(addr) })
	}
	for _, s := range steps {
		if s.was != nil && isLocated(view, s.was) {
			at, _ := find(s.was)
			list = slices.Delete(list, at, at+1)
			if _, shared := find(s.was); shared {
				return nil, false
			}
		}
	}
	for _, s := range steps {
		if s.is != nil && isLocated(view, s.is) {
			at, shared := find(s.is)
			if shared {
				return nil, false
			}
			list = slices.Insert(list, at, endpointOf(view, s.is, p.networks))
		}
	}
	return list, len(list) > 0
}

// amendFrontends replaces the frontends of the part's services. Remote tasks add and remove none.
func (p *Planner) amendFrontends(part *api.Snapshot, in Input) {
	list := slices.Clone(p.result.Plan.Frontends)
	for _, f := range frontends(part, in, p.networks) {
		if at, found := slices.BinarySearchFunc(list, f, compareFrontends); found && list[at].Service == f.Service {
			list[at] = f
		}
	}
	p.result.Plan.Frontends = list
}

// amendZone replaces the names on the services' networks, and the host names of the steps' addresses.
func (p *Planner) amendZone(view *api.Snapshot, services map[api.ServiceID]*api.Service, steps []step) {
	affected, asking := make(map[string]bool), make(map[uint32]bool)
	fresh := api.Zone{Names: map[uint32]map[string][]*api.Named{}}
	for _, svc := range services {
		for _, name := range svc.Spec.Networks {
			if number := p.networks.of[name]; number != 0 {
				affected[name], asking[number], fresh.Names[number] = true, p.asking[number], map[string][]*api.Named{}
			}
		}
	}
	named := servicesOn(view, affected)
	maps.Copy(named, services) // also those without a network have host names
	addNetworkNames(&fresh, partOf(view, named), p.networks, asking)

	z := &p.result.Zone
	z.Names, z.Hosts, z.Reverse = maps.Clone(z.Names), maps.Clone(z.Hosts), maps.Clone(z.Reverse)
	for number := range asking {
		copyEntry(z.Names, fresh.Names, number)
		copyEntry(z.Hosts, fresh.Hosts, number)
	}
	for _, s := range steps {
		if s.was != nil && isLocated(view, s.was) {
			delete(z.Reverse, s.was.Endpoint.Addr)
		}
	}
	for _, s := range steps {
		if s.is != nil && isLocated(view, s.is) {
			copyEntry(z.Reverse, fresh.Reverse, s.is.Endpoint.Addr)
		}
	}
}

// servicesOn returns the services that may have names on the networks.
func servicesOn(view *api.Snapshot, networks map[string]bool) map[api.ServiceID]*api.Service {
	services := make(map[api.ServiceID]*api.Service)
	for id, svc := range view.Services {
		if isOnOtherNetworks(svc) || slices.ContainsFunc(svc.Spec.Networks, func(name string) bool { return networks[name] }) {
			services[id] = svc
		}
	}
	var ids []api.NetworkID
	for id, n := range view.Networks {
		if networks[n.Name] {
			ids = append(ids, id)
		}
	}
	for _, t := range view.Tasks { // an old task stays on a network that its service has left
		if slices.ContainsFunc(t.Networks, func(id api.NetworkID) bool { return slices.Contains(ids, id) }) && view.Services[t.ServiceID] != nil {
			services[t.ServiceID] = view.Services[t.ServiceID]
		}
	}
	return services
}

// copyEntry makes two maps agree on a key.
func copyEntry[K comparable, V any](to, from map[K]V, key K) {
	if value, has := from[key]; has {
		to[key] = value
	} else {
		delete(to, key)
	}
}
