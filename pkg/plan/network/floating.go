package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// FloatingKind is the name of the records of floating addresses. The ID of such a record is the address.
const FloatingKind = "address"

// MayHold reports whether a node's labels let it hold an address with these labels. An address without any is for the
// entrances.
func MayHold(view *api.Snapshot, n *api.Node, labels map[string]string) bool {
	if len(labels) == 0 {
		return Entrances(view).Matches(n)
	}
	for key, want := range labels {
		if value, has := n.Labels[key]; !has || value != want {
			return false
		}
	}
	return true
}

// IsFloating reports whether an address is one of the cluster's floating addresses.
func IsFloating(view *api.Snapshot, addr netip.Addr) bool {
	return view.Records[(&api.Record{Kind: FloatingKind, ID: addr.String()}).Key()] != nil
}

// floatingAddresses returns the cluster's floating addresses, ascending.
func floatingAddresses(view *api.Snapshot) (list []netip.Addr) {
	for _, r := range view.Records {
		if r.Kind != FloatingKind {
			continue
		}
		if addr, err := netip.ParseAddr(r.ID); err == nil {
			list = append(list, addr)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}
