package netdev

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Gateways lists the IPv4 routers of the node, in all routing tables.
func Gateways() ([]api.UsedNetwork, error) {
	routes, err := allRoutes()
	var list []api.UsedNetwork
	for _, r := range routes {
		for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{Gw: r.Gw}) {
			if addr, ok := netip.AddrFromSlice(hop.Gw.To4()); ok {
				list = append(list, api.UsedAddr("the gateway", addr))
			}
		}
	}
	return list, err
}

// Peers lists the other IPv4 ends of the established TCP connections of the node's programs, in order.
func Peers() ([]api.UsedNetwork, error) {
	conns, err := connectionsHere(unix.IPPROTO_TCP, 1<<tcpEstablished)
	if err != nil {
		return nil, fmt.Errorf("list connections: %w", err)
	}
	var addrs []netip.Addr
	for _, c := range conns {
		if c.peer.Is4() && !c.peer.IsLoopback() {
			addrs = append(addrs, c.peer)
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	var list []api.UsedNetwork
	for _, addr := range slices.Compact(addrs) {
		list = append(list, api.UsedAddr("the connected machine", addr))
	}
	return list, nil
}
