package netdev

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Entrances returns the devices besides the uplink where packets for tasks arrive, ordered by index.
// Only devices with an address that other machines can reach count. Clients may use the wanted devices.
// Other nodes may use devices in a subnet of the uplink, for example wireless beside a cable: by
// default, Linux answers ARP requests for any of its addresses on both.
func (l *Links) Entrances(wanted func(device string) bool) ([]api.Entrance, error) {
	held, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	subnets := make(map[int][]netip.Prefix) // by device
	for _, a := range held {
		if a.Scope == unix.RT_SCOPE_UNIVERSE {
			subnets[a.LinkIndex] = append(subnets[a.LinkIndex], prefixOf(a.IPNet))
		}
	}
	var uplink []netip.Prefix
	if dev, err := netlink.LinkByName(l.cfg.Uplink); err == nil { // the uplink may be missing
		uplink = subnets[dev.Attrs().Index]
	}
	var entrances []api.Entrance
	for _, index := range slices.Sorted(maps.Keys(subnets)) {
		dev, err := netlink.LinkByIndex(index)
		if err != nil {
			continue // the device has gone
		}
		attrs := dev.Attrs()
		if _, ofTask := l.taskOf(dev); ofTask || strings.HasPrefix(attrs.Name, "orch-") {
			continue // a network manager has given one of our devices an address
		}
		e := api.Entrance{IfIndex: index, Clients: wanted(attrs.Name), Nodes: shareSubnet(uplink, subnets[index]), Bare: attrs.EncapType == "none"}
		if (e.Bare || attrs.EncapType == "ether") && attrs.Name != l.cfg.Uplink && (e.Clients || e.Nodes) {
			entrances = append(entrances, e)
		}
	}
	return entrances, nil
}

// shareSubnet reports whether an IPv4 subnet of a overlaps one of b.
func shareSubnet(a, b []netip.Prefix) bool {
	return slices.ContainsFunc(a, func(p netip.Prefix) bool {
		return p.Addr().Is4() && slices.ContainsFunc(b, p.Overlaps)
	})
}

// HeldAddrs returns the addresses of all devices, each with the length of its subnet.
func HeldAddrs() ([]netip.Prefix, error) {
	held, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	addrs := make([]netip.Prefix, len(held))
	for i, a := range held {
		addr, _ := netip.AddrFromSlice(a.IP)
		addrs[i] = netip.PrefixFrom(addr.Unmap(), prefixOf(a.IPNet).Bits())
	}
	return addrs, nil
}
