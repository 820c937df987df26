package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// planRouted updates the networks that the front door is on. If they change, it adds the front door to the changed services.
func (p *Planner) planRouted(changed serviceSet) {
	same := true
	for id := range changed {
		list := routedNetworks(p.in.View, p.in.View.Services[id], p.tasks.OfService(id), p.networks)
		same = same && slices.Equal(list, p.routed[id])
		setNetworks(p.routed, id, list)
	}
	if same {
		return
	}
	var all []uint32
	for _, list := range p.routed {
		all = append(all, list...)
	}
	p.networks.routed = ascending(all)
	for id, svc := range p.in.View.Services {
		if svc.IsDoor() {
			changed[id] = true
		}
	}
}

// routedNetworks returns the networks that the front door is on because of one service, ascending. The service may be nil.
func routedNetworks(view *api.Snapshot, svc *api.Service, tasks []*api.Task, names numbers) []uint32 {
	switch {
	case svc == nil:
		return nil
	case len(svc.Spec.HTTP) == 0 && svc.GaveRoutes:
		return names.ofService(svc)
	case len(svc.Spec.HTTP) == 0:
		return nil
	}
	routed := names.ofService(svc)
	// An update may change the service's networks. Its old tasks still need the front door.
	for _, t := range tasks {
		for _, id := range t.Networks {
			if n := view.Networks[id]; n != nil && n.Number != 0 && t.Endpoint.State != api.EndpointGone {
				routed = append(routed, n.Number)
			}
		}
	}
	return ascending(routed)
}

// ascending sorts the numbers of networks, and drops repetitions.
func ascending(list []uint32) []uint32 {
	slices.Sort(list)
	return slices.Compact(list)
}

// setNetworks stores a service's networks. An empty list gets no entry.
func setNetworks(lists map[api.ServiceID][]uint32, id api.ServiceID, list []uint32) {
	lists[id] = list
	if len(list) == 0 {
		delete(lists, id)
	}
}

// hostnameNetworks returns the networks on which a task has its default names.
func hostnameNetworks(view *api.Snapshot, t *api.Task, networks numbers) []uint32 {
	if view.Services[t.ServiceID].IsDoor() {
		return []uint32{api.DoorNetwork}
	}
	return networksOf(view, t, networks)
}

// visibleNetworks returns the networks whose names a task sees. On the network of a route, those include the front door's.
func visibleNetworks(view *api.Snapshot, t *api.Task, networks numbers) []uint32 {
	own := networksOf(view, t, networks)
	if slices.ContainsFunc(own, networks.isRouted) {
		return slices.Concat(own, []uint32{api.DoorNetwork})
	}
	return own
}

// mayAsk reports whether a task may look names up. The front door is on the networks of all routes, but calls tasks by
// address. So it asks only for a server of forward_auth.
func (p *Planner) mayAsk(t *api.Task) bool {
	return p.forwardAuth || !p.in.View.Services[t.ServiceID].IsDoor()
}

// hasForwardAuth reports whether any route asks a server whether to admit a request.
func hasForwardAuth(view *api.Snapshot) bool {
	for _, svc := range view.Services {
		for i := range svc.Spec.HTTP {
			if svc.Spec.HTTP[i].ForwardAuth != nil {
				return true
			}
		}
	}
	return false
}

// setRoutes lets the private host names of routes resolve to the node, where the front door answers.
func setRoutes(z *api.Zone, view *api.Snapshot, node api.NodeID) {
	z.Routes, z.Door = nil, netip.Addr{}
	if routes, self := PrivateRoutes(view), view.Nodes[node]; len(routes) > 0 && HasAddr(self) {
		z.Routes, z.Door = routes, self.Addr
	}
}

// PrivateRoutes returns the host names of routes that no public name server can know.
func PrivateRoutes(view *api.Snapshot) map[string]bool {
	hosts := map[string]bool{}
	for _, svc := range view.Services {
		for i := range svc.Spec.HTTP {
			route := &svc.Spec.HTTP[i]
			for _, host := range append([]string{route.Host}, route.Redirect...) {
				if host != "localhost" && api.IsPrivateHost(host) {
					hosts[host] = true
				}
			}
		}
	}
	return hosts
}

// Entrances returns the constraint of the nodes that run the front door: see api.DoorLabel.
func Entrances(snap *api.Snapshot) api.Constraint {
	chosen := api.Constraint{Key: "node.labels." + api.DoorLabel, Op: api.OpEqual, Value: "true"}
	for _, n := range snap.Nodes {
		if chosen.Matches(n) {
			return chosen
		}
	}
	return api.Constraint{Key: chosen.Key, Op: api.OpNotEqual, Value: "false"}
}

// balance returns how a service's flows are distributed. With a floating address, no node prefers its own front
// door: the old and the new holder must choose alike during a move, and the holder would do all the work. A client
// stays with one front door, which can resume its TLS sessions.
func (in ingress) balance(svc *api.Service) api.Balance {
	if in.floating && svc.IsDoor() {
		return api.Balance{Affinity: api.AffinityClient}
	}
	return svc.Spec.Balance
}
