package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// ConfinedStacks has a record for each stack whose tasks may not call a cloud's metadata service. Its ID is the stack's
// name. The feature deployers keeps these records.
var ConfinedStacks = api.RecordKind[struct{}]{Name: "confined stack", Shared: true}

// metadataServices have the addresses at which clouds give a machine its credentials. The link-local addresses of IPv6
// are missing, because the data plane passes no task's packet to them.
var metadataServices = prefixes(
	"169.254.0.0/16",         // link-local: most clouds
	"100.100.100.200/32",     // Alibaba
	"168.63.129.16/32",       // Azure's platform services
	"192.0.0.192/32",         // Oracle
	"fd00:42::42/128",        // Scaleway
	"fd00:c1::a9fe:a9fe/128", // Oracle
	"fd00:ec2::/64",          // Amazon
	"fd00:a9fe:a9fe::1/128",  // Akamai
	"fd20:ce::254/128",       // Google
)

// metadataRanges returns metadataServices with their forms behind NAT64, sorted.
func metadataRanges() []netip.Prefix {
	ranges := withNAT64(metadataServices)
	slices.SortFunc(ranges, netip.Prefix.Compare)
	return ranges
}

// confinedTasks returns the addresses of the node's own tasks that may not call a metadata service, sorted.
func confinedTasks(view *api.Snapshot, own []*api.Task) (addrs []netip.Addr) {
	if len(ConfinedStacks.Encoded(view)) == 0 {
		return nil
	}
	for _, t := range own {
		if hasEndpoint(t) && mayBeConfined(view, t) {
			addrs = append(addrs, t.Endpoint.Addr)
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

// mayBeConfined reports whether a task of this node belongs to a confined stack. If the task is nil, any such stack counts.
func mayBeConfined(view *api.Snapshot, t *api.Task) bool {
	stacks := ConfinedStacks.Encoded(view)
	if t == nil {
		return len(stacks) > 0
	}
	return stacks[t.Spec.CountsFor(t.Stack)] != nil
}
