package netdev

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// LocalRanges returns the addresses for which the kernel takes packets as its own, sorted. These are the addresses of all
// devices, and the ranges of `ip route add local`. The link-local addresses of IPv6 are left out: each container adds one.
func LocalRanges() ([]netip.Prefix, error) {
	routes, err := dump(func() ([]netlink.Route, error) {
		inAnyTable := &netlink.Route{Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_UNSPEC}
		return netlink.RouteListFiltered(netlink.FAMILY_ALL, inAnyTable, netlink.RT_FILTER_TYPE|netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list local routes: %w", err)
	}
	var ranges []netip.Prefix
	for _, route := range routes {
		if route.Dst == nil {
			continue
		}
		r := prefixOf(route.Dst)
		// A VRF has its addresses in a table of its own. A range in such a table is for a transparent proxy.
		isOwn := route.Table == unix.RT_TABLE_LOCAL || r.IsSingleIP()
		if isOwn && !isLinkLocal6(r.Addr()) {
			ranges = append(ranges, r)
		}
	}
	slices.SortFunc(ranges, netip.Prefix.Compare)
	return slices.Compact(ranges), nil
}

func isLinkLocal6(addr netip.Addr) bool { return addr.Is6() && addr.IsLinkLocalUnicast() }

// WatchLocal calls look at once, and whenever LocalRanges may have changed. It returns when ctx ends. Unlike Watch, it
// does not wait for further changes, because clients follow an address that has moved here at once.
func WatchLocal(ctx context.Context, look func()) error {
	return watchClosely(ctx, look, isOfLocalRoute, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE)
}

// watchClosely calls look at once, and after each relevant message to one of the groups.
func watchClosely(ctx context.Context, look func(), relevant func(syscall.NetlinkMessage) bool, groups ...uint) error {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE, groups...)
	if err != nil {
		return fmt.Errorf("subscribe to changes of the network: %w", err)
	}
	defer socket.Close()
	changed := make(chan struct{}, 1)
	go notify(socket, changed, relevant)
	for {
		look()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(lookInterval):
		}
	}
}

// isOfLocalRoute reports whether a message is about a route that LocalRanges may return.
func isOfLocalRoute(m syscall.NetlinkMessage) bool {
	if len(m.Data) < unix.SizeofRtMsg || nl.DeserializeRtMsg(m.Data).Type != unix.RTN_LOCAL {
		return false
	}
	attrs, _ := syscall.ParseNetlinkRouteAttr(&m) // a message that cannot be read counts as a change
	return !slices.ContainsFunc(attrs, func(a syscall.NetlinkRouteAttr) bool {
		addr, _ := netip.AddrFromSlice(a.Value)
		return a.Attr.Type == unix.RTA_DST && isLinkLocal6(addr)
	})
}
