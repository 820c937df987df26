package netdev

import (
	"errors"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// unreachableRoutes returns default routes of the lowest priority, IPv4 first. Without them, the
// eBPF programs could not distinguish an address of the node from one without a route.
//
// In IPv4 the route is in the table that the kernel reads last. In the main table it would hide
// default routes in later tables. IPv6 has no such table.
func unreachableRoutes() []*netlink.Route {
	return []*netlink.Route{unreachable(net.IPv4zero, 32, unix.RT_TABLE_DEFAULT), unreachable(net.IPv6zero, 128, unix.RT_TABLE_MAIN)}
}

func unreachable(zero net.IP, bits, table int) *netlink.Route {
	return &netlink.Route{
		Dst:      &net.IPNet{IP: zero, Mask: net.CIDRMask(0, bits)},
		Type:     unix.RTN_UNREACHABLE,
		Table:    table,
		Priority: 1<<32 - 1,
	}
}

// addUnreachable reports whether a route was missing.
func (l *Links) addUnreachable() (missing bool, err error) {
	routes := unreachableRoutes()
	if !l.hasIPv6() {
		routes = routes[:1]
	}
	for _, route := range routes {
		route.Protocol = sparedProtocol // not for the removal, which must also find the routes of earlier versions
		if addErr := netlink.RouteAdd(route); !errors.Is(addErr, unix.EEXIST) {
			missing = true
			err = errors.Join(err, addErr)
		}
	}
	return missing, err
}

func removeUnreachable() error {
	var errs []error
	for _, route := range unreachableRoutes() {
		err := netlink.RouteDel(route)
		if !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.ENOENT) { // ENOENT: the table does not exist yet
			errs = append(errs, ignoreNoIPv6(err))
		}
	}
	return errors.Join(errs...)
}
