package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// The kernel gives a frontend all packets for its address and port, also the calls of tasks to other machines. So a port
// with a host_ip has a frontend only while a machine of the cluster has that address.

// hasAddress reports whether a port is published on all addresses, or on one of the cluster's. local is Input.Local.
func hasAddress(view *api.Snapshot, local []netip.Prefix, p api.Port) bool {
	addr := p.OnlyAt()
	if !addr.IsValid() || addr.IsLoopback() {
		return true
	}
	if anyContains(local, addr) || IsFloating(view, addr) {
		return true
	}
	for _, n := range view.Nodes {
		if n.Addr == addr || slices.Contains(n.Info.Addrs, addr) {
			return true
		}
	}
	return false
}

// AbsentHostIPs returns the addresses of the ports that no machine has, sorted. It returns none while a node has
// reported no addresses: that node may have them. No node reports link-local addresses.
func AbsentHostIPs(view *api.Snapshot, ports []api.Port) (absent []netip.Addr) {
	for _, p := range ports {
		if !hasAddress(view, nil, p) && !p.OnlyAt().IsLinkLocalUnicast() {
			absent = append(absent, p.OnlyAt())
		}
	}
	if len(absent) == 0 {
		return nil
	}
	for _, n := range view.Nodes {
		if n.Info.Addrs == nil {
			return nil
		}
	}
	slices.SortFunc(absent, netip.Addr.Compare)
	return slices.Compact(absent)
}

// ReportedAddrs returns the api.NodeInfo.Addrs of a machine with these local addresses. The view may be nil.
//
// The addresses that ports name come first, because the list may be cut. A range, as from `ip route add local`, counts only
// with those. Floating addresses are left out, so that a move changes no node. Link-local addresses are left
// out, because they mean another machine on each link.
func ReportedAddrs(view *api.Snapshot, local []netip.Prefix) []netip.Addr {
	if view == nil {
		view = &api.Snapshot{}
	}
	var named, others []netip.Addr
	for _, svc := range view.Services {
		for _, p := range svc.Ports {
			if anyContains(local, p.OnlyAt()) {
				named = append(named, p.OnlyAt())
			}
		}
	}
	for _, r := range local {
		if r.IsSingleIP() && !slices.Contains(named, r.Addr()) {
			others = append(others, r.Addr())
		}
	}
	slices.SortFunc(named, netip.Addr.Compare)
	slices.SortFunc(others, netip.Addr.Compare)
	addrs := slices.Compact(append(named, others...))
	return slices.DeleteFunc(addrs, func(addr netip.Addr) bool { return !addr.IsGlobalUnicast() || IsFloating(view, addr) })
}
