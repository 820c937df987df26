package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// privateRanges have the addresses that no client from the internet has.
var privateRanges = prefixes(
	"127.0.0.0/8", "::1/128", // loopback
	"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7",
	"100.64.0.0/10",               // carrier-grade NAT, and Tailscale
	"169.254.0.0/16", "fe80::/10", // link-local
)

// IsPrivateClient reports whether a client's address is a loopback or a private one.
func IsPrivateClient(addr netip.Addr) bool { return anyContains(privateRanges, addr) }

// MetricsClients returns who may read the nodes' metrics beside private clients, sorted: the tasks, the nodes, and
// the ranges of the cluster's setting. A node's subnet does not count, because a provider may share it among customers.
func MetricsClients(view *api.Snapshot) (clients []netip.Prefix) {
	addrs := floatingAddresses(view)
	for _, n := range view.Nodes {
		addrs = append(addrs, n.Addr)
		addrs = append(addrs, n.Info.Addrs...)
	}
	for _, addr := range addrs {
		if addr.IsValid() && !IsPrivateClient(addr) {
			clients = append(clients, single(addr))
		}
	}
	if c := view.Cluster; c != nil {
		clients = append(clients, c.MetricsAllow.Ranges()...)
		if pool, err := netip.ParsePrefix(c.Pool); err == nil { // the IPv6 pool is private
			clients = append(clients, pool.Masked())
		}
	}
	slices.SortFunc(clients, netip.Prefix.Compare)
	return slices.Compact(clients)
}
