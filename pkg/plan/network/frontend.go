package network

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// frontend is a service's claim to a virtual IP or a published port.
type frontend struct {
	api.Frontend
	service api.ServiceID
	// early: an update gives its old tasks a new host port, although another service may have it on their node. That
	// service keeps it: the data plane would refuse a plan with both.
	early bool
}

// compareFrontends puts the prevailing claim to each address and port first.
func compareFrontends(a, b *frontend) int {
	if a.FrontendKey != b.FrontendKey {
		return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Protocol, b.Protocol))
	}
	switch {
	case a.early == b.early:
		return cmp.Compare(a.service, b.service)
	case a.early:
		return 1
	}
	return -1
}

// planFrontends replaces the frontends of the changed services.
func (p *Planner) planFrontends(changed serviceSet) {
	from := ingress{p.in.View, p.in.Node, p.in.Suspects, p.in.Local, len(p.result.Plan.Floating) > 0}
	fresh := make(map[api.ServiceID][]frontend, len(changed))
	for id := range changed {
		fresh[id] = nil
		if svc := p.in.View.Services[id]; svc != nil {
			fresh[id] = from.frontends(svc, p.tasks.OfService(id), p.networks)
		}
	}
	if !p.frontends.replace(fresh, compareFrontends) {
		return
	}
	all := slices.Grow([]api.Frontend(nil), len(p.frontends.all))
	for _, f := range p.frontends.all {
		if len(all) == 0 || all[len(all)-1].FrontendKey != f.FrontendKey {
			all = append(all, f.Frontend)
		}
	}
	p.result.Plan.Frontends = all
}

// frontends returns the virtual IP and the published ports of a service. A frontend without
// backends refuses its clients, unless they wait. Host ports exist only on nodes with a backend or a successor.
// A port on an address that no machine has gets no frontend.
func (in ingress) frontends(svc *api.Service, tasks []*api.Task, networks numbers) (list []frontend) {
	view, live := in.view, reachableTasks(in.view, tasks)
	affinity := in.balance(svc).Affinity == api.AffinityClient
	if svc.VIP.IsValid() {
		list = append(list, frontend{service: svc.ID, Frontend: api.Frontend{
			FrontendKey: api.FrontendKey{Addr: svc.VIP},
			Service:     svc.Spec.Name,
			Networks:    networks.ofService(svc),
			Affinity:    affinity,
			Backends:    in.backends(svc, api.Port{}, filter(live, hasProcess)),
			Wait:        ClientWait(view, svc, tasks, ByVirtualIP),
		}})
	}
	for _, p := range svc.Ports {
		if !hasAddress(view, in.local, p) {
			continue
		}
		serving := filter(live, func(t *api.Task) bool {
			return takesOutsiders(t) && svc.Target(t, p) != 0 && (!p.Host || t.NodeID == in.node)
		})
		wait := portWait(view, svc, tasks, p, in.node)
		if p.Host && len(serving) == 0 && wait == 0 {
			continue
		}
		early := p.Host && !slices.ContainsFunc(serving, func(t *api.Task) bool { return hadPort(svc, t, p) })
		list = append(list, frontend{service: svc.ID, early: early, Frontend: withLimit(&svc.Spec, p, api.Frontend{
			FrontendKey: api.FrontendKey{Addr: hostOf(p), Port: p.Published, Protocol: p.Protocol},
			Service:     svc.Spec.Name,
			Host:        p.Host,
			Affinity:    affinity,
			DSR:         hasDSR(view, svc),
			Allow:       p.Allow,
			Backends:    in.backends(svc, p, serving),
			Wait:        wait,
		})})
	}
	return list
}

// withLimit returns a port's frontend with the port's own limit, or else with the service's.
func withLimit(spec *api.ServiceSpec, p api.Port, f api.Frontend) api.Frontend {
	f.Limit, f.OwnLimit = cmp.Or(p.Limit, spec.Connections), p.Limit != api.Rate{}
	if f.Limit != (api.Rate{}) {
		f.Exempt = spec.Exempt
	}
	return f
}

// hadPort reports whether a task's own version publishes a port on its node. The scheduler has then kept the port free.
func hadPort(svc *api.Service, t *api.Task, p api.Port) bool {
	at := slices.IndexFunc(svc.Past, func(past api.PastPorts) bool { return past.SpecVersion == t.SpecVersion })
	same := func(o api.Port) bool { return o.Published == p.Published && o.Protocol == p.Protocol }
	return at < 0 || t.SpecVersion == svc.SpecVersion || slices.ContainsFunc(svc.Past[at].Ports, same)
}

// ingress is the node that clients connect to.
type ingress struct {
	view     *api.Snapshot
	node     api.NodeID
	suspects map[api.NodeID]bool
	local    []netip.Prefix // see Input
	floating bool           // the cluster has a floating address
}

// backends returns the service's tasks as backends of a published port, or with the zero port of
// its virtual IP. The tasks of the best rank get new flows, and the others keep the flows that they have.
func (in ingress) backends(svc *api.Service, port api.Port, tasks []*api.Task) []api.Backend {
	heard := filter(tasks, func(t *api.Task) bool { return !IsSilent(in.view, t) })
	best, suspect := bestRank(heard), Suspected(heard, in.node, in.suspects)
	local := func(t *api.Task) bool { return t.NodeID == in.node && !svc.IsCanary(t) } // a canary has the same share on all nodes
	here := in.balance(svc).Local && bestRank(filter(tasks, local)) == rankReady
	var list []api.Backend
	for _, t := range tasks {
		weight := in.view.Nodes[t.NodeID].Weight()
		if here && t.NodeID != in.node {
			weight = 0
		}
		list = append(list, api.Backend{
			Addr:     t.Endpoint.Addr,
			Port:     svc.Target(t, port),
			Weight:   weight,
			Draining: rankOf(t) != best || suspect[t.ID] || IsSilent(in.view, t),
		})
	}
	if canary := slices.IndexFunc(tasks, func(t *api.Task) bool { return svc.IsCanary(t) && rankOf(t) == best }); canary >= 0 {
		weighCanary(list, canary, svc.Spec.Canary.Percent)
	}
	return list
}

// DSR returns the names of the services that publish ports with direct server return, sorted.
func DSR(view *api.Snapshot) []string {
	var names []string
	for _, svc := range api.Sorted(view.Services) {
		if len(svc.Ports) > 0 && hasDSR(view, svc) {
			names = append(names, svc.Spec.Name)
		}
	}
	slices.Sort(names)
	return names
}

// hasDSR reports whether the service's published ports have direct server return. On an encrypted
// network they never do, because replies to other nodes are encrypted.
func hasDSR(view *api.Snapshot, svc *api.Service) bool {
	if svc.Spec.EncryptedNetwork(view) != nil {
		return false
	}
	var rule api.Return
	if view.Cluster != nil {
		rule = view.Cluster.Return
	}
	return svc.Spec.Return.Or(rule) == api.ReturnDSR
}

func filter(tasks []*api.Task, is func(*api.Task) bool) []*api.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t *api.Task) bool { return !is(t) })
}

// Suspected returns the tasks that get no new flows because gossip considers their nodes dead. It
// returns none if no other task is ready: gossip may be wrong, for instance while a node's daemon
// restarts.
func Suspected(tasks []*api.Task, node api.NodeID, suspects map[api.NodeID]bool) map[api.TaskID]bool {
	out := map[api.TaskID]bool{}
	trusted := false
	for _, t := range tasks {
		if suspects[t.NodeID] && t.NodeID != node {
			out[t.ID] = true
		} else if t.IsReady() {
			trusted = true
		}
	}
	if !trusted {
		return nil
	}
	return out
}

// hostOf is the address that a port is published on; unspecified: all addresses.
func hostOf(p api.Port) netip.Addr { return cmp.Or(p.OnlyAt(), netip.IPv4Unspecified()) }

// numbers are the numbers of networks.
type numbers struct {
	of     map[string]uint32 // by name
	routed []uint32          // those with routes, ascending: see planRouted
}

func networkNumbers(view *api.Snapshot) numbers {
	m := numbers{of: make(map[string]uint32, len(view.Networks))}
	for _, n := range view.Networks {
		m.of[n.Name] = n.Number
	}
	return m
}

func (m numbers) isRouted(number uint32) bool {
	_, found := slices.BinarySearch(m.routed, number)
	return found
}

// ofService returns the numbers of a service's networks, ascending.
func (m numbers) ofService(svc *api.Service) []uint32 {
	var out []uint32
	for _, name := range svc.Spec.Networks {
		if n := m.of[name]; n != 0 {
			out = append(out, n)
		}
	}
	return ascending(out)
}
