package netdev

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// UplinkOf returns the device that has an address.
func UplinkOf(addr netip.Addr) (*net.Interface, error) {
	held, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_INET) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range held {
		if ip, ok := netip.AddrFromSlice(a.IP); ok && ip.Unmap() == addr && a.Scope == unix.RT_SCOPE_UNIVERSE {
			return net.InterfaceByIndex(a.LinkIndex)
		}
	}
	return nil, fmt.Errorf("no network interface of this machine has the address %s", addr)
}

// UsedNetworks lists the networks of the node's routes and addresses, without default routes and routes
// to tasks. It reads all routing tables, because VPNs have their own.
func UsedNetworks() ([]api.UsedNetwork, error) {
	routes, err := allRoutes()
	if err != nil {
		return nil, err
	}
	held, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_INET) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	var used []api.UsedNetwork
	add := func(what string, network *net.IPNet, ifindex int) {
		prefix := prefixOf(network)
		if prefix.Bits() <= 0 || prefix.Addr().IsLoopback() {
			return
		}
		by := fmt.Sprintf("%s %s", what, prefix)
		if ifindex != 0 {
			link, err := netlink.LinkByIndex(ifindex)
			if err != nil || strings.HasPrefix(link.Attrs().Alias, "orch:") || halfMade(link) || strings.HasPrefix(link.Attrs().Name, devicePrefix+"test") {
				return // of a task, which may have just ended, or of a test of pkg/net/firewall
			}
			by += " dev " + link.Attrs().Name
		}
		used = append(used, api.UsedNetwork{Prefix: prefix, By: by})
	}
	for _, r := range routes {
		if r.Table != unix.RT_TABLE_LOCAL {
			add("the route", r.Dst, r.LinkIndex)
		}
	}
	for _, a := range held {
		add("the address", a.IPNet, a.LinkIndex)
	}
	return used, nil
}

// allRoutes returns the IPv4 routes of all tables.
func allRoutes() ([]netlink.Route, error) {
	routes, err := dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(unix.AF_INET, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	return routes, nil
}

// prefixOf returns the network of an address; the zero Prefix if there is none.
func prefixOf(network *net.IPNet) netip.Prefix {
	if network == nil {
		return netip.Prefix{}
	}
	ones, _ := network.Mask.Size()
	ip, _ := netip.AddrFromSlice(network.IP)
	return netip.PrefixFrom(ip.Unmap(), ones).Masked()
}

// DefaultAddr returns the node's address on the device of its default route. If there is more than
// one, the error asks for --advertise-addr.
func DefaultAddr() (netip.Addr, error) {
	route, err := defaultRoute()
	if err != nil {
		return netip.Addr{}, err
	}
	if src, ok := netip.AddrFromSlice(route.Src); ok {
		return src.Unmap(), nil
	}
	link, err := netlink.LinkByIndex(route.LinkIndex)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("look up device of the default route: %w", err)
	}
	name := link.Attrs().Name
	switch addrs := addrsOf(link); len(addrs) {
	case 1:
		return addrs[0], nil
	case 0:
		return netip.Addr{}, fmt.Errorf("%s, the device of the default route, has no IPv4 address: give the address that the other nodes reach with --advertise-addr", name)
	default:
		return netip.Addr{}, fmt.Errorf("%s has more than one address (%s): give the one that the other nodes reach with --advertise-addr", name, join(addrs))
	}
}

// DefaultDevice returns the device of the default route, "" unless there is exactly one.
func DefaultDevice() string {
	route, err := defaultRoute()
	if err != nil {
		return ""
	}
	link, err := netlink.LinkByIndex(route.LinkIndex)
	if err != nil {
		return ""
	}
	return link.Attrs().Name
}

// DefaultGateway returns the node's default gateway, if it has exactly one.
func DefaultGateway() (netip.Addr, bool) {
	route, err := defaultRoute()
	if err != nil {
		return netip.Addr{}, false
	}
	gateway, ok := netip.AddrFromSlice(route.Gw)
	return gateway.Unmap(), ok
}

// Neighbour returns an address that another machine in the same network may have. addr is this node's
// address.
func Neighbour(addr netip.Addr) (netip.Addr, bool) {
	held, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_INET) })
	if err != nil {
		return netip.Addr{}, false
	}
	for _, a := range held {
		ip, ok := netip.AddrFromSlice(a.IP)
		if !ok || ip.Unmap() != addr {
			continue
		}
		network := prefixOf(a.IPNet)
		for _, other := range []netip.Addr{addr.Next(), addr.Prev()} {
			own := slices.ContainsFunc(held, func(a netlink.Addr) bool { return a.IP.Equal(other.AsSlice()) })
			if !own && network.Contains(other) && network.Contains(other.Next()) && other != network.Addr() {
				return other, true
			}
		}
	}
	return DefaultGateway() // some clouds give each machine a network of one address
}

// defaultRoute returns the default route with the lowest metric.
func defaultRoute() (netlink.Route, error) {
	routes, err := dump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, unix.AF_INET) })
	if err != nil {
		return netlink.Route{}, fmt.Errorf("list routes: %w", err)
	}
	best := slices.DeleteFunc(routes, func(r netlink.Route) bool { return prefixOf(r.Dst).Bits() > 0 })
	slices.SortFunc(best, func(a, b netlink.Route) int { return cmp.Compare(a.Priority, b.Priority) })
	switch {
	case len(best) == 0:
		return netlink.Route{}, errors.New("this machine has no default route: give the address that the other nodes reach with --advertise-addr")
	case len(best) > 1 && best[1].Priority == best[0].Priority || len(best[0].MultiPath) > 0:
		return netlink.Route{}, errors.New("this machine has more than one default route: give the address that the other nodes reach with --advertise-addr")
	}
	return best[0], nil
}

// addrsOf returns the IPv4 addresses of a link that other machines can reach, without deprecated ones such as
// floating addresses.
func addrsOf(link netlink.Link) []netip.Addr {
	held, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(link, unix.AF_INET) })
	if err != nil {
		return nil // the link has gone
	}
	var addrs []netip.Addr
	for _, a := range held {
		if ip, ok := netip.AddrFromSlice(a.IP); ok && a.Scope == unix.RT_SCOPE_UNIVERSE && a.Flags&unix.IFA_F_DEPRECATED == 0 {
			addrs = append(addrs, ip.Unmap())
		}
	}
	return addrs
}

func join(addrs []netip.Addr) string {
	words := make([]string, len(addrs))
	for i, a := range addrs {
		words[i] = a.String()
	}
	return strings.Join(words, ", ")
}
