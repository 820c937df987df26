package frontdoor

import (
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/addrset"
)

// The front door is a task, so no connection reaches it from a loopback address. Other proxies run on the machine itself,
// and their users are used to naming localhost.

const loopbackAdvice = "a program that calls 127.0.0.1 on a node arrives from the node's address, so give that address"

func isLoopback(r netip.Prefix) bool { return r.Addr().IsLoopback() }

// onlyLoopback reports whether there are ranges, and all are loopback addresses.
func onlyLoopback(ranges iter.Seq[netip.Prefix]) (found bool) {
	for r := range ranges {
		if !isLoopback(r) {
			return false
		}
		found = true
	}
	return found
}

// trustsLoopback warns if the proxies have localhost, but no node's address.
func trustsLoopback(snap *api.Snapshot, proxies []netip.Prefix) (warnings []string) {
	if !slices.ContainsFunc(proxies, isLoopback) {
		return nil
	}
	trusted := addrset.Of(proxies)
	var addrs []string
	for _, n := range api.Sorted(snap.Nodes) {
		if trusted.Contains(n.Addr) {
			return nil
		}
		addrs = append(addrs, n.Addr.String())
	}
	return []string{"localhost has no effect as a trusted proxy: " + loopbackAdvice + " in --trusted-proxies (the nodes have " + strings.Join(addrs, ",") + ")"}
}
