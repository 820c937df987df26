// Package floating is the kernel's side of floating addresses: it puts them on interfaces, announces them by ARP and
// NDP, and asks whether another machine has them. All functions work in the calling thread's network namespace.
//
// A floating address has a prefix of full length and no route. The kernel removes it at the end of its lifetime. The
// node does not choose it as a source: it is deprecated, which counts for IPv6, and behind the node's own address, which
// counts for IPv4.
package floating

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Interface is a network interface with its addresses.
type Interface struct {
	net.Interface
	Carrier  bool
	Own      []netip.Prefix // the machine's addresses, each with the length of its subnet
	Floating []netip.Addr
	// Ahead has the floating IPv4 addresses that precede all own ones, as after a restart of a DHCP client. If no
	// address is in the gateway's subnet, the kernel sends and masquerades from the first one.
	Ahead []netip.Addr
}

// Contains reports whether an address is in one of the interface's subnets.
func (i *Interface) Contains(addr netip.Addr) bool {
	return slices.ContainsFunc(i.Own, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// Ethernet reports whether the interface uses ARP and NDP.
func (i *Interface) Ethernet() bool { return len(i.HardwareAddr) == 6 }

// Interfaces returns the interfaces that have an address of global scope, ordered by index.
func Interfaces() ([]*Interface, error) {
	held, err := netlink.AddrList(nil, unix.AF_UNSPEC)
	for try := 0; errors.Is(err, netlink.ErrDumpInterrupted) && try < 10; try++ {
		held, err = netlink.AddrList(nil, unix.AF_UNSPEC)
	}
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	held = slices.DeleteFunc(held, func(a netlink.Addr) bool { return a.Scope != unix.RT_SCOPE_UNIVERSE })
	slices.SortStableFunc(held, func(a, b netlink.Addr) int { return a.LinkIndex - b.LinkIndex })
	var all []*Interface
	for _, a := range held {
		if len(all) == 0 || all[len(all)-1].Index != a.LinkIndex {
			link, err := netlink.LinkByIndex(a.LinkIndex)
			if errors.As(err, new(netlink.LinkNotFoundError)) {
				continue
			} else if err != nil {
				return nil, fmt.Errorf("look up interface %d: %w", a.LinkIndex, err)
			}
			attrs := link.Attrs()
			all = append(all, &Interface{
				Interface: net.Interface{Index: attrs.Index, MTU: attrs.MTU, Name: attrs.Name, HardwareAddr: attrs.HardwareAddr, Flags: attrs.Flags},
				Carrier:   attrs.RawFlags&unix.IFF_LOWER_UP != 0,
			})
		}
		i := all[len(all)-1]
		ip, _ := netip.AddrFromSlice(a.IP)
		bits, _ := a.Mask.Size()
		if p := netip.PrefixFrom(ip.Unmap(), bits); p.IsSingleIP() && a.Flags&(unix.IFA_F_DEPRECATED|unix.IFA_F_PERMANENT) == unix.IFA_F_DEPRECATED {
			i.Floating = append(i.Floating, p.Addr())
		} else {
			if len(i.Own) == 0 && p.Addr().Is4() { // the kernel lists IPv4 first
				i.Ahead = slices.Clone(i.Floating)
			}
			i.Own = append(i.Own, p)
		}
	}
	return all, nil
}

// Hold adds an address to an interface, or renews it. The lifetime counts in whole seconds. An address in i.Ahead is
// removed first, from the kernel and from that list, because only a new address goes to the end.
func Hold(i *Interface, addr netip.Addr, lifetime time.Duration) error {
	if at := slices.Index(i.Ahead, addr); at >= 0 {
		if err := Release(i.Index, addr); err != nil {
			return err
		}
		i.Ahead = slices.Delete(i.Ahead, at, at+1)
	}
	a := kernelAddr(i.Index, addr)
	a.ValidLft, a.Flags = int(lifetime/time.Second), unix.IFA_F_NOPREFIXROUTE
	if addr.Is6() {
		a.Flags |= unix.IFA_F_NODAD // the previous holder may still have the address
	}
	if err := netlink.AddrReplace(device(i.Index), a); err != nil {
		return fmt.Errorf("add address %s: %w", addr, err)
	}
	return nil
}

// Release removes an address from an interface. It is no error if either has gone.
func Release(index int, addr netip.Addr) error {
	err := netlink.AddrDel(device(index), kernelAddr(index, addr))
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.ENXIO) {
		return fmt.Errorf("remove address %s: %w", addr, err)
	}
	return nil
}

func device(index int) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: index}}
}

func kernelAddr(index int, addr netip.Addr) *netlink.Addr {
	return &netlink.Addr{LinkIndex: index, IPNet: &net.IPNet{IP: addr.AsSlice(), Mask: net.CIDRMask(addr.BitLen(), addr.BitLen())}}
}

// IsGateway reports whether a route of the main table leads through the address. It is false after an error.
func IsGateway(addr netip.Addr) bool {
	routes, _ := netlink.RouteList(nil, netlink.FAMILY_ALL)
	return slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Gw.Equal(addr.AsSlice()) })
}
