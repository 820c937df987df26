package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// TrustedProxies returns all addresses that may name their clients: those in the cluster's settings, in the trusted
// lists, and of the trusted services' tasks.
func TrustedProxies(view *api.Snapshot, lists Lists) []netip.Prefix {
	ranges := slices.Concat(view.Cluster.TrustedProxies(), TrustedTasks(view))
	for _, name := range view.Cluster.TrustedLists() {
		ranges = append(ranges, lists.Ranges(name)...)
	}
	return ranges
}

// TrustedTasks returns the IPv4 and IPv6 addresses of the trusted services' tasks, sorted. A task is trusted from
// before its start until its address is free again, but not after the removal of its service.
func TrustedTasks(view *api.Snapshot) (addrs []netip.Prefix) {
	if !view.Cluster.TrustsAnyService() {
		return nil
	}
	pool6 := api.Pool6(view.Cluster.ID)
	for _, t := range view.Tasks {
		if view.Cluster.TrustsService(t.ServiceID) && hasEndpoint(t) && view.Services[t.ServiceID] != nil {
			four, six := t.Endpoint.Addr, api.Address6(pool6, t.Endpoint.Addr)
			addrs = append(addrs, netip.PrefixFrom(four, four.BitLen()), netip.PrefixFrom(six, six.BitLen()))
		}
	}
	slices.SortFunc(addrs, netip.Prefix.Compare)
	return addrs
}
