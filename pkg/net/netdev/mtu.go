package netdev

import (
	"context"
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// UplinkMTU returns the size of the largest packet that a device may send to its network. That is the device's MTU,
// unless the route to its neighbours has a smaller one: dhcpcd puts the MTU of a lease only on the routes.
func UplinkMTU(device string) (int, error) {
	link, err := netlink.LinkByName(device)
	if err != nil {
		return 0, fmt.Errorf("look up uplink %s: %w", device, err)
	}
	mtu := link.Attrs().MTU
	addrs := addrsOf(link)
	if len(addrs) == 0 {
		return mtu, nil
	}
	other, found := Neighbour(addrs[0])
	if !found {
		return mtu, nil
	}
	// FIBMatch leaves out what the kernel has learned about one machine. An error means that there is no route.
	routes, _ := netlink.RouteGetWithOptions(other.AsSlice(), &netlink.RouteGetOptions{FIBMatch: true})
	for _, r := range routes {
		if r.LinkIndex == link.Attrs().Index && r.MTU > 0 {
			mtu = min(mtu, r.MTU)
		}
	}
	return mtu, nil
}

// WatchMTU calls changed at once, and whenever UplinkMTU has a new result. It returns when ctx ends.
func WatchMTU(ctx context.Context, device string, changed func(mtu int)) error {
	known := 0
	look := func() {
		if mtu, err := UplinkMTU(device); err == nil && mtu != known { // the device may be missing
			known = mtu
			changed(mtu)
		}
	}
	return watchClosely(ctx, look, mayChangeMTU, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_ROUTE)
}

// mayChangeMTU reports whether a message is about a device, or about a route of a DHCP client.
func mayChangeMTU(m syscall.NetlinkMessage) bool {
	if m.Header.Type == unix.RTM_NEWLINK {
		return true
	}
	return m.Header.Type == unix.RTM_NEWROUTE && len(m.Data) >= unix.SizeofRtMsg && nl.DeserializeRtMsg(m.Data).Protocol == unix.RTPROT_DHCP
}
