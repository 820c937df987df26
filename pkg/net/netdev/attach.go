package netdev

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Gateway is the next hop of every task, and gateway6 the same for IPv6. No interface has these
// addresses: a permanent neighbour entry in the task's namespace leads to the host's end.
var (
	Gateway  = netip.MustParseAddr("169.254.1.1")
	gateway6 = netip.MustParseAddr("fe80::1")
)

// taskDevice is the task's end of the pair.
const taskDevice = "eth0"

// Attach creates the task's eth0 in the network namespace at path netns, and returns the index
// of the host's end. If the task has the interface already, only missing settings are restored.
// With encrypted, the task's routes have a smaller MTU, which leaves room for WireGuard. The
// interface keeps its own, because packets to the task may be larger.
func (l *Links) Attach(task api.TaskID, netns string, addr netip.Addr, encrypted bool) (index int, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("attach interface of task %s: %w", task, err)
		}
	}()
	ns, inside, err := open(netns)
	if err != nil {
		return 0, err
	}
	defer ns.Close()
	defer inside.Close()

	host, err := l.find(task)
	if err != nil {
		return 0, err
	}
	if host != nil && !l.joined(host, inside, ns, task, addr) {
		if err := deleteLink(host); err != nil {
			return 0, fmt.Errorf("delete earlier %s: %w", host.Attrs().Name, err)
		}
		host = nil
	}
	if host == nil {
		if host, err = l.create(ns, task, addr); err != nil {
			return 0, err
		}
	}
	addrs, routeMTU := []netip.Addr{addr}, 0
	if addr6 := l.address6(addr, host.Attrs().MTU); addr6.IsValid() {
		addrs = append(addrs, addr6)
	}
	if encrypted {
		routeMTU = host.Attrs().MTU - api.TunnelOverhead
	}
	// The task's end comes first, to be ready for packets from the host.
	if err := l.configureTask(inside, ns, addrs, routeMTU); err != nil {
		return 0, err
	}
	if err := l.configureHost(host, addrs); err != nil {
		return 0, fmt.Errorf("configure %s: %w", host.Attrs().Name, err)
	}
	return host.Attrs().Index, nil
}

// Detach removes a task's interface, if it has one.
func (l *Links) Detach(task api.TaskID) error {
	link, err := l.find(task)
	if err != nil || link == nil {
		return err
	}
	if err := deleteLink(link); err != nil {
		return fmt.Errorf("delete interface of task %s: %w", task, err)
	}
	return nil
}

// open opens a network namespace, and netlink in it.
func open(path string) (*os.File, *netlink.Handle, error) {
	ns, err := os.Open(path)
	if err != nil {
		return nil, nil, fmt.Errorf("open network namespace: %w", err)
	}
	inside, err := netlink.NewHandleAt(netns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open netlink in %s: %w", path, err), ns.Close())
	}
	return ns, inside, nil
}

// find returns the host's end of a task's pair, also of a half-made one. It is nil if there is none.
func (l *Links) find(task api.TaskID) (netlink.Link, error) {
	name := DeviceName(task)
	link, err := netlink.LinkByName(name)
	if isNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", name, err)
	}
	if link.Attrs().Alias != l.alias(task) && !halfMade(link) {
		return nil, fmt.Errorf("interface %s exists and is not of task %s (alias %q)", name, task, link.Attrs().Alias)
	}
	return link, nil
}

// joined reports whether host and the task's eth0 are a pair with the task's address.
func (l *Links) joined(host netlink.Link, inside *netlink.Handle, ns *os.File, task api.TaskID, addr netip.Addr) bool {
	if host.Attrs().Alias != l.alias(task) {
		return false
	}
	peer, err := inside.LinkByName(taskDevice)
	if err != nil || peer.Type() != "veth" {
		return false
	}
	// Two namespaces may use the same index, but not the same ID.
	id, err := netlink.GetNetNsIdByFd(int(ns.Fd()))
	return err == nil && id == host.Attrs().NetNsID &&
		host.Attrs().ParentIndex == peer.Attrs().Index &&
		peer.Attrs().ParentIndex == host.Attrs().Index &&
		peer.Attrs().HardwareAddr.String() == hardwareAddr(addr).String()
}

// addrGenNone is IN6_ADDR_GEN_MODE_NONE of linux/if_link.h: the device gets no link-local IPv6
// address, and sends no packets about it.
const addrGenNone = 1

// uplinkMTU returns the last known MTU while the uplink is missing, so that a task can restart while a VPN is stopped.
func (l *Links) uplinkMTU() (int, error) {
	mtu, err := UplinkMTU(l.cfg.Uplink)
	if err == nil {
		l.lastMTU.Store(int64(mtu))
	} else if !isNotFound(err) || l.lastMTU.Load() == 0 {
		return 0, err
	}
	return int(l.lastMTU.Load()), nil
}

// create makes the pair, with one end in the task's namespace.
func (l *Links) create(ns *os.File, task api.TaskID, addr netip.Addr) (netlink.Link, error) {
	mtu, err := l.uplinkMTU()
	if err != nil {
		return nil, err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = DeviceName(task)
	attrs.MTU = mtu - api.OverlayOverhead
	attrs.HardwareAddr = hardwareAddr(Gateway)
	pair := netlink.NewVeth(attrs)
	pair.PeerName = taskDevice
	pair.PeerHardwareAddr = hardwareAddr(addr)
	pair.PeerNamespace = netlink.NsFd(ns.Fd())
	if err := netlink.LinkAdd(pair); err != nil {
		if errors.Is(err, unix.EEXIST) {
			return nil, fmt.Errorf("%s has an %s that is not the task's: %w", ns.Name(), taskDevice, err)
		}
		return nil, fmt.Errorf("create %s: %w", attrs.Name, err)
	}
	// The kernel ignores an alias on creation.
	if err := netlink.LinkSetAlias(pair, l.alias(task)); err != nil {
		return nil, fmt.Errorf("set alias of %s: %w", attrs.Name, err)
	}
	if err := ignoreNoIPv6(netlink.LinkSetIP6AddrGenMode(pair, addrGenNone)); err != nil {
		return nil, fmt.Errorf("set IPv6 address mode of %s: %w", attrs.Name, err)
	}
	return netlink.LinkByName(attrs.Name)
}

// configureTask sets up the task's eth0 and loopback device. The first address is IPv4, the
// second, if any, IPv6. A routeMTU of 0 is the interface's.
func (l *Links) configureTask(inside *netlink.Handle, ns *os.File, addrs []netip.Addr, routeMTU int) error {
	eth0, err := inside.LinkByName(taskDevice)
	if err != nil {
		return fmt.Errorf("look up task's %s: %w", taskDevice, err)
	}
	lo, err := inside.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("look up task's lo: %w", err)
	}
	if err := doIn(ns, func() error { return tuneTask(len(addrs) > 1) }); err != nil {
		return fmt.Errorf("configure task's namespace: %w", err)
	}
	if eth0.Attrs().Flags&net.FlagUp == 0 {
		err = ignoreNoIPv6(inside.LinkSetIP6AddrGenMode(eth0, addrGenNone))
	}
	if err := errors.Join(err, inside.LinkSetUp(lo), inside.LinkSetUp(eth0)); err != nil {
		return fmt.Errorf("set task's interfaces up: %w", err)
	}
	for _, addr := range addrs {
		route := &netlink.Route{
			LinkIndex: eth0.Attrs().Index,
			Dst:       &net.IPNet{IP: make(net.IP, addr.BitLen()/8), Mask: net.CIDRMask(0, addr.BitLen())},
			MTU:       routeMTU,
		}
		gateway := gateway6
		if addr.Is4() {
			gateway = Gateway
			route.Flags = int(netlink.FLAG_ONLINK)
		} else if routeMTU < minMTU6 {
			route.MTU = 0
		}
		route.Gw = gateway.AsSlice()
		if err := addAddress(inside, eth0, l.subnet(addr)); err != nil {
			return fmt.Errorf("set task's address %s: %w", addr, err)
		}
		if err := inside.NeighSet(neighbour(route.LinkIndex, gateway, Gateway)); err != nil {
			return fmt.Errorf("set task's gateway %s: %w", gateway, err)
		}
		if err := inside.RouteReplace(route); err != nil {
			return fmt.Errorf("set task's default route by %s: %w", gateway, err)
		}
	}
	return nil
}

// subnet returns a task's address with the length of the pool. Programs that trust their own subnet, such as
// PostgreSQL with samenet, read it from the interface. The eBPF programs still isolate the networks.
func (l *Links) subnet(addr netip.Addr) *net.IPNet {
	subnet := single(addr)
	if l.cfg.Pool.IsValid() {
		subnet.Mask = net.CIDRMask(addr.BitLen()-l.cfg.Pool.Addr().BitLen()+l.cfg.Pool.Bits(), addr.BitLen())
	}
	return subnet
}

// addAddress adds an address without a route to its subnet: all packets go to the gateway. An address that an
// earlier version gave the task keeps its length.
func addAddress(inside *netlink.Handle, eth0 netlink.Link, addr *net.IPNet) error {
	have, err := dump(func() ([]netlink.Addr, error) { return inside.AddrList(eth0, netlink.FAMILY_ALL) })
	if err != nil || slices.ContainsFunc(have, func(a netlink.Addr) bool { return a.IP.Equal(addr.IP) }) {
		return err
	}
	return inside.AddrReplace(eth0, &netlink.Addr{IPNet: addr, Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE})
}

// tuneTask changes settings in the task's namespace.
func tuneTask(ipv6 bool) error {
	if err := SetTaskOffloads(taskDevice); err != nil {
		return err
	}
	settings := [][2]string{
		// As on Docker's own networks, applications need not be root to listen on port 80 or to ping.
		{"net/ipv4/ip_unprivileged_port_start", "0"},
		{"net/ipv4/ping_group_range", "0\t2147483647"},
	}
	if ipv6 { // which the engine turns off in a sandbox without networks
		settings = append(settings, [][2]string{
			{"net/ipv6/conf/lo/disable_ipv6", "0"},
			{"net/ipv6/conf/" + taskDevice + "/disable_ipv6", "0"},
			{"net/ipv6/conf/" + taskDevice + "/accept_ra", "0"},
		}...)
	}
	for _, s := range settings {
		if err := sysctl(s[0], s[1]); err != nil {
			return err
		}
	}
	return nil
}

// configureHost sets up the host's end, and the node's routes to the task's addresses.
func (l *Links) configureHost(host netlink.Link, addrs []netip.Addr) error {
	name, index := host.Attrs().Name, host.Attrs().Index
	if _, err := applySettings(hostEndSettings(name), sysctl); err != nil {
		return err
	}
	if len(addrs) > 1 {
		if err := sysctl("net/ipv6/conf/"+name+"/disable_ipv6", "0"); err != nil {
			return err
		}
	}
	if err := netlink.LinkSetUp(host); err != nil {
		return fmt.Errorf("set up: %w", err)
	}
	return l.addRoutes(hostEnd{index, addrs})
}

// neighbour returns a permanent entry: addr has the hardware address of endpoint.
func neighbour(index int, addr, endpoint netip.Addr) *netlink.Neigh {
	return &netlink.Neigh{
		LinkIndex:    index,
		Family:       nl.GetIPFamily(addr.AsSlice()),
		State:        netlink.NUD_PERMANENT,
		IP:           addr.AsSlice(),
		HardwareAddr: hardwareAddr(endpoint),
	}
}
