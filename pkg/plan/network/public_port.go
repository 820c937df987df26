package network

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// PublicAddressOf returns a public address at which a port answers, if these nodes publish it. An address that only a
// router has, such as a cloud's elastic IP, is unknown.
func PublicAddressOf(view *api.Snapshot, port api.Port, nodes []*api.Node) (netip.Addr, bool) {
	if addr := port.OnlyAt(); addr.IsValid() {
		return addr, isPublic(addr)
	}
	addrs := floatingAddresses(view)
	for _, n := range nodes {
		addrs = append(addrs, n.Addr)
		addrs = append(addrs, n.Info.Addrs...)
	}
	if at := slices.IndexFunc(addrs, isPublic); at >= 0 {
		return addrs[at], true
	}
	return netip.Addr{}, false
}
