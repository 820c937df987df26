package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Hides reports whether a published port would take the clients of a node's listener with the same protocol.
func Hides(p api.Port, listener netip.AddrPort) bool {
	all := listener.Addr().IsUnspecified() || !p.OnlyAt().IsValid()
	return listener.Port() == p.Published && (all || listener.Addr() == p.OnlyAt())
}

// NodePorts returns the published ports of a plan that concern the programs of its node. local has the node's addresses.
func NodePorts(view *api.Snapshot, plan *api.NetworkPlan, local []netip.Prefix) (ports []api.Frontend) {
	own := servicesInNodesNetwork(view, plan.Node)
	for _, f := range plan.Frontends {
		isHere := f.Addr.IsUnspecified() || f.Addr.IsLoopback() || anyContains(local, f.Addr)
		if !f.Virtual() && isHere && !own[f.Service] {
			ports = append(ports, f)
		}
	}
	return ports
}

// ListenersOn returns the listeners whose clients one of the NodePorts would take, sorted.
func ListenersOn(f api.Frontend, listeners *api.Listeners) (found []netip.AddrPort) {
	for _, listener := range listeners.Of(f.Protocol) {
		if Hides(api.Port{Published: f.Port, HostIP: f.Addr}, listener) {
			found = append(found, listener)
		}
	}
	slices.SortFunc(found, netip.AddrPort.Compare)
	return slices.Compact(found)
}

// SocketsFor returns the sockets that keep later programs from listening on one of the NodePorts. A port on all addresses
// gets a socket for each address. One on 0.0.0.0 would also shut out the listeners on loopback and link-local
// addresses, which keep their clients.
func SocketsFor(f api.Frontend, local []netip.Prefix) (sockets []api.Listener) {
	at := func(addr netip.Addr) api.Listener {
		return api.Listener{Protocol: f.Protocol, Addr: netip.AddrPortFrom(addr, f.Port)}
	}
	if !f.Addr.IsUnspecified() {
		return []api.Listener{at(f.Addr)}
	}
	for _, r := range local {
		if r.IsSingleIP() && r.Addr().IsGlobalUnicast() {
			sockets = append(sockets, at(r.Addr()))
		}
	}
	return sockets
}

// servicesInNodesNetwork returns the names of the services with a task in a node's own network. Such a task may listen on its
// service's published port, while an update moves the service into or out of the nodes' network.
func servicesInNodesNetwork(view *api.Snapshot, node api.NodeID) map[string]bool {
	services := make(map[string]bool)
	for _, t := range view.Tasks {
		isHere := t.NodeID == node && t.IsLive()
		if isHere && t.Spec.NetworkMode == api.NetworkHost {
			services[t.ServiceName] = true
		}
	}
	return services
}

// IPv6Backends returns the IPv4 addresses of the tasks to which published ports may send IPv6 clients. A port with
// mode host counts only with clientsHere, which means that IPv6 clients can arrive at the plan's node.
func IPv6Backends(plan *api.NetworkPlan, clientsHere bool) map[netip.Addr]bool {
	backends := make(map[netip.Addr]bool)
	for _, f := range plan.Frontends {
		if !admitsIPv6(f) || (f.Host && !clientsHere) {
			continue
		}
		for _, b := range f.Backends {
			backends[b.Addr] = true
		}
	}
	return backends
}

// admitsIPv6 reports whether a frontend is a published port that is open to some IPv6 clients. A named list may have some.
func admitsIPv6(f api.Frontend) bool {
	if f.Virtual() || (f.Addr.Is4() && !f.Addr.IsUnspecified()) {
		return false
	}
	is6 := func(r netip.Prefix) bool { return r.Addr().Is6() }
	return f.Allow == "" || len(f.Allow.Lists()) > 0 || slices.ContainsFunc(f.Allow.Ranges(), is6)
}
