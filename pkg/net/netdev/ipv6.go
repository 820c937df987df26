package netdev

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// minMTU6 is the smallest MTU of a device with IPv6 (RFC 8200, section 5).
const minMTU6 = 1280

// hasIPv6 reports whether tasks have IPv6: the cluster has a pool, and the node's kernel
// supports IPv6.
func (l *Links) hasIPv6() bool { return l.cfg.Pool6.IsValid() && !IPv6IsOff() }

// IPv6IsOff reports whether the node's kernel lacks IPv6, or has it turned off.
func IPv6IsOff() bool {
	off, err := readSysctl("net/ipv6/conf/lo/disable_ipv6")
	return err != nil || off != "0"
}

// HasAddress6 reports whether the task in the network namespace at path has its IPv6 address. The node's settings
// do not tell, because they may have changed since the task's start.
func (l *Links) HasAddress6(path string) (bool, error) {
	ns, inside, err := open(path)
	if err != nil {
		return false, err
	}
	defer ns.Close()
	defer inside.Close()
	have, err := dump(func() ([]netlink.Addr, error) { return inside.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return false, fmt.Errorf("list the addresses in %s: %w", path, err)
	}
	return slices.ContainsFunc(have, func(a netlink.Addr) bool {
		addr, _ := netip.AddrFromSlice(a.IP)
		return l.cfg.Pool6.Contains(addr)
	}), nil
}

// ignoreNoIPv6 ignores the error of a kernel without IPv6.
func ignoreNoIPv6(err error) error {
	if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

// address6 returns a task's IPv6 address, which is invalid if the task has none.
func (l *Links) address6(addr netip.Addr, mtu int) netip.Addr {
	if mtu < minMTU6 || !l.hasIPv6() {
		return netip.Addr{}
	}
	return api.Address6(l.cfg.Pool6, addr)
}
