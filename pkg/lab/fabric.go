package lab

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/rlimit"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/netdev"
)

// uplink is the interface of the nodes and the client. Its other end, on the switch, has the name of the
// node or client.
const uplink = "eth0"

// makeFabric creates the namespaces and connects them.
func (l *Lab) makeFabric() error {
	for _, member := range l.members() {
		if err := addNamespace(l.namespacePath(member)); err != nil {
			return err
		}
	}
	if err := netdev.Do(l.namespacePath(switchName), l.makeSwitch); err != nil {
		return fmt.Errorf("make switch: %w", err)
	}
	if err := l.join(ClientName, ClientAddr); err != nil {
		return err
	}
	for _, addr := range []netip.Addr{OutsideAddr, OutsideAddr6} {
		if err := netdev.Do(l.namespacePath(ClientName), func() error { return addAddr("lo", netip.PrefixFrom(addr, addr.BitLen())) }); err != nil {
			return fmt.Errorf("add outside address %s: %w", addr, err)
		}
	}
	for _, n := range l.nodes {
		if err := l.join(n.Name, n.Addr); err != nil {
			return err
		}
	}
	return nil
}

// makeSwitch runs in the switch's namespace.
func (l *Lab) makeSwitch() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = switchName
	attrs.MTU = l.options.MTU
	bridge := &netlink.Bridge{LinkAttrs: attrs}
	if err := netlink.LinkAdd(bridge); err != nil {
		return err
	}
	return netlink.LinkSetUp(bridge)
}

// join connects a node or the client to the switch, and sets its addresses. The client is the nodes'
// default gateway.
func (l *Lab) join(member string, addr netip.Addr) error {
	err := netdev.Do(l.namespacePath(switchName), func() error { return l.plugIn(member, addr) })
	if err != nil {
		return fmt.Errorf("connect %s to the switch: %w", member, err)
	}
	err = netdev.Do(l.namespacePath(member), func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		if err := errors.Join(netdev.SetGRO(uplink, true), l.tune(uplink), netlink.LinkSetUp(lo)); err != nil {
			return err
		}
		for _, a := range []netip.Prefix{netip.PrefixFrom(addr, underlay.Bits()), netip.PrefixFrom(Addr6(addr), underlay6.Bits())} {
			if err := addAddr(uplink, a); err != nil {
				return err
			}
		}
		if addr == ClientAddr {
			return nil
		}
		for _, gateway := range []netip.Addr{ClientAddr, Addr6(ClientAddr)} {
			if err := netlink.RouteAdd(&netlink.Route{Gw: gateway.AsSlice()}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("configure %s of %s: %w", uplink, member, err)
	}
	return nil
}

// plugIn runs in the switch's namespace.
func (l *Lab) plugIn(member string, addr netip.Addr) error {
	ns, err := os.Open(l.namespacePath(member))
	if err != nil {
		return err
	}
	defer ns.Close()
	bridge, err := netlink.LinkByName(switchName)
	if err != nil {
		return err
	}
	a := addr.As4()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = member
	attrs.MTU = l.options.MTU
	attrs.MasterIndex = bridge.Attrs().Index
	port := netlink.NewVeth(attrs)
	port.PeerName = uplink
	port.PeerNamespace = netlink.NsFd(ns.Fd())
	port.PeerHardwareAddr = net.HardwareAddr{0x02, 0x6c, a[0], a[1], a[2], a[3]}
	if err := netlink.LinkAdd(port); err != nil {
		return fmt.Errorf("create port: %w", err)
	}
	if err := l.tune(member); err != nil {
		return err
	}
	if l.options.Segmenting {
		if err := netdev.SetSegmenting(member); err != nil {
			return err
		}
	}
	if l.options.Datapath == DatapathXDP && member != ClientName {
		if err := passXDP(port, l.options.MTU); err != nil {
			return fmt.Errorf("attach XDP program to port: %w", err)
		}
	}
	return netlink.LinkSetUp(port)
}

// tune sets a device's offloads for XDP programs, which need GRO to redirect frames, and cannot
// complete checksums.
func (l *Lab) tune(device string) error {
	if l.options.Datapath != DatapathXDP {
		return nil
	}
	return errors.Join(netdev.SetGRO(device, true), netdev.SetTxChecksum(device, false))
}

// frameMTU is the largest MTU whose frames fit into one page with XDP's headroom. For a larger one, the
// program needs a flag for frames in several buffers (Linux 5.18).
const frameMTU = 3000

// passXDP attaches a native XDP program that passes every frame. Without one, a veth drops frames that its
// peer sends with XDP_TX.
func passXDP(port netlink.Link, mtu int) error {
	if err := rlimit.RemoveMemlock(); err != nil {
		return err
	}
	const pass = 2 // XDP_PASS of linux/bpf.h
	spec := &ebpf.ProgramSpec{
		Name:         "lab_pass",
		Type:         ebpf.XDP,
		License:      "Dual BSD/GPL",
		Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, pass), asm.Return()},
	}
	if mtu > frameMTU {
		spec.Flags = unix.BPF_F_XDP_HAS_FRAGS
	}
	program, err := ebpf.NewProgram(spec)
	if err != nil {
		return err
	}
	defer program.Close() // the device keeps a reference
	return netlink.LinkSetXdpFdWithFlags(port, program.FD(), unix.XDP_FLAGS_DRV_MODE)
}

func addAddr(device string, addr netip.Prefix) error {
	link, err := netlink.LinkByName(device)
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return err
	}
	ipnet := &net.IPNet{IP: addr.Addr().AsSlice(), Mask: net.CIDRMask(addr.Bits(), addr.Addr().BitLen())}
	// NODAD: the kernel need not check whether another machine has the address.
	return netlink.AddrAdd(link, &netlink.Addr{IPNet: ipnet, Flags: unix.IFA_F_NODAD})
}

// portUp reports whether a node's port on the switch is up.
func (l *Lab) portUp(n *Node) bool {
	var up bool
	err := netdev.Do(l.namespacePath(switchName), func() error {
		port, err := netlink.LinkByName(n.Name)
		up = err == nil && port.Attrs().Flags&net.FlagUp != 0
		return err
	})
	return err == nil && up
}

// unplug deletes the switch's links, and so all uplinks. Namespaces in which a process is left lose their
// connections at once.
func unplug(switchPath string) error {
	return netdev.Do(switchPath, func() error {
		links, err := netlink.LinkList()
		if err != nil {
			return err
		}
		var errs []error
		for _, link := range links {
			if link.Type() != "veth" && link.Type() != "bridge" {
				continue
			}
			if err := netlink.LinkDel(link); err != nil {
				errs = append(errs, fmt.Errorf("delete %s: %w", link.Attrs().Name, err))
			}
		}
		return errors.Join(errs...)
	})
}
