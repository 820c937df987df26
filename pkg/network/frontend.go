package network

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// frontends returns the virtual IPs and published ports of all services. A frontend without
// backends refuses its clients, unless they wait. Host ports exist only on nodes with a backend or a successor.
// A port on an address that no machine has gets no frontend.
func frontends(view *api.Snapshot, in Input, networks numbers) []api.Frontend {
	node := in.Node
	from := ingress{view, node, in.Suspects, hasFloating(view)}
	live, gaps := liveTasks(view), inGaps(view)
	var out, early []api.Frontend
	for _, svc := range api.Sorted(view.Services) {
		affinity := from.balance(svc).Affinity == api.AffinityClient
		if svc.VIP.IsValid() {
			out = append(out, api.Frontend{
				FrontendKey: api.FrontendKey{Addr: svc.VIP},
				Service:     svc.Spec.Name,
				Networks:    networks.ofService(svc),
				Affinity:    affinity,
				Backends:    from.backends(svc, api.Port{}, filter(live[svc.ID], hasProcess)),
				Wait:        ClientWait(view, svc, gaps[svc.ID], ByVirtualIP),
			})
		}
		for _, p := range svc.Ports {
			if !hasAddress(view, in.Local, p) {
				continue
			}
			tasks := filter(live[svc.ID], func(t *api.Task) bool {
				return serves(t) && svc.Target(t, p) != 0 && (!p.Host || t.NodeID == node)
			})
			wait := portWait(view, svc, gaps[svc.ID], p, node)
			if p.Host && len(tasks) == 0 && wait == 0 {
				continue
			}
			list := &out
			if p.Host && !slices.ContainsFunc(tasks, func(t *api.Task) bool { return hadPort(svc, t, p) }) {
				list = &early
			}
			*list = append(*list, withLimit(&svc.Spec, p, api.Frontend{
				FrontendKey: api.FrontendKey{Addr: hostOf(p), Port: p.Published, Protocol: p.Protocol},
				Service:     svc.Spec.Name,
				Host:        p.Host,
				Affinity:    affinity,
				DSR:         hasDSR(view, svc),
				Allow:       p.Allow,
				Backends:    from.backends(svc, p, tasks),
				Wait:        wait,
			}))
		}
	}
	out = append(out, early...)
	slices.SortStableFunc(out, compareFrontends)
	// An update gives its old tasks a new host port early, although another service may have it on their node. That
	// service keeps it: the data plane would refuse a plan with both.
	return slices.CompactFunc(out, func(a, b api.Frontend) bool { return a.FrontendKey == b.FrontendKey })
}

// withLimit returns a port's frontend with the port's own limit, or else with the service's.
func withLimit(spec *api.ServiceSpec, p api.Port, f api.Frontend) api.Frontend {
	f.Limit, f.OwnLimit = cmp.Or(p.Limit, spec.Connections), p.Limit != api.Rate{}
	if f.Limit != (api.Rate{}) {
		f.Exempt = spec.Exempt
	}
	return f
}

func compareFrontends(a, b api.Frontend) int {
	return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Protocol, b.Protocol))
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
	floating bool // the cluster has a floating address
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
		} else if t.Endpoint.State == api.EndpointReady {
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
	routed []uint32          // of all services with routes and of their tasks, ascending
}

func networkNumbers(view *api.Snapshot) numbers {
	m := numbers{of: make(map[string]uint32, len(view.Networks))}
	for _, n := range view.Networks {
		m.of[n.Name] = n.Number
	}
	m.routed = routedNetworks(view, m)
	return m
}

// ofService returns the numbers of a service's networks, ascending.
func (m numbers) ofService(svc *api.Service) []uint32 {
	var out []uint32
	for _, name := range svc.Spec.Networks {
		if n := m.of[name]; n != 0 {
			out = append(out, n)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
