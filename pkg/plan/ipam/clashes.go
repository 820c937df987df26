package ipam

import (
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
)

// Evidence is what a node knows about the addresses of other machines.
type Evidence struct {
	Networks []api.UsedNetwork // of its routes and addresses
	Machines []api.UsedNetwork // gateways and name servers
	Peers    []api.UsedNetwork // of its programs' connections, which may be tasks
	Drops    []api.NetDrop
}

const (
	// recent is how long a dropped packet counts as evidence.
	recent = 10 * time.Minute
	// mostClashes keeps messages short.
	mostClashes = 5
	// widestNetwork is the shortest prefix that tells of machines. VPNs replace the default route by wider ones.
	widestNetwork = 8
)

// Examine finds the machines outside the cluster that have addresses of the pool. Clashes with a service
// are first. view is nil if the cluster has allocated no address yet, or the node does not know.
func (e Evidence) Examine(pool netip.Prefix, view *api.Snapshot) *api.PoolFacts {
	a := allocationOf(view)
	others := slices.DeleteFunc(slices.Clone(e.Networks), func(u api.UsedNetwork) bool { return u.Prefix.Bits() < widestNetwork })
	others = append(others, e.Machines...)
	for _, peer := range e.Peers {
		if addr := peer.Prefix.Addr(); !pool.Contains(addr) || a.neverUsed(addr) {
			others = append(others, peer)
		}
	}
	for _, d := range e.Drops {
		if d.Last == nil || d.Last.Ago > recent {
			continue
		}
		switch from, to := d.Last.Source.Addr(), d.Last.Destination.Addr(); {
		case d.Reason == label.DropNotEncapsulated && a.services[from] != "":
			others = append(others, api.UsedAddr("the sender", from))
		case d.Reason == label.DropUnknownDestination && view != nil && a.neverUsed(to): // without a view, all are unknown
			others = append(others, api.UsedAddr("a task's destination", to))
		}
	}
	var taken, unused []api.PoolClash
	seen := make(map[netip.Prefix]bool)
	for _, u := range others {
		switch service := a.services[u.Prefix.Addr()]; {
		case seen[u.Prefix] || !u.Prefix.Overlaps(pool):
		case u.Prefix.IsSingleIP() && service != "":
			taken = append(taken, api.PoolClash{UsedNetwork: u, Service: service})
		default:
			unused = append(unused, api.PoolClash{UsedNetwork: u})
		}
		seen[u.Prefix] = true
	}
	facts := &api.PoolFacts{Pool: pool}
	if all := append(taken, unused...); len(all) > 0 {
		facts.Clashes = all[:min(len(all), mostClashes)]
		facts.Free, _, _ = freePool(slices.Concat(e.Networks, others)) // empty after an error
	}
	return facts
}

// allocation says which addresses the cluster uses, and which it may have used.
type allocation struct {
	services map[netip.Addr]string // by the addresses in use
	cursor   netip.Addr
	// wrapped: an address is behind the cursor, so any may have been used.
	wrapped bool
}

func allocationOf(view *api.Snapshot) allocation {
	a := allocation{services: make(map[netip.Addr]string)}
	if view == nil || view.Cluster == nil {
		return a
	}
	a.cursor = view.Cluster.AddrCursor
	for _, s := range view.Services {
		a.services[s.VIP], a.wrapped = s.Spec.Name, a.wrapped || a.cursor.Less(s.VIP)
	}
	for _, t := range view.Tasks {
		if a.wrapped = a.wrapped || a.cursor.Less(t.Endpoint.Addr); t.Endpoint.State != api.EndpointGone {
			a.services[t.Endpoint.Addr] = t.ServiceName
		}
	}
	return a
}

// neverUsed reports whether an address of the pool cannot be that of a task that has gone.
func (a allocation) neverUsed(addr netip.Addr) bool { return !a.wrapped && a.cursor.Less(addr) }
