package netdev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	taskA = api.TaskID("a1b2c3d4e5f6g7h8i9j0k1l2m")
	taskB = api.TaskID("z9y8x7w6v5u4t3s2r1q0p9o8n")
)

var (
	addrA = netip.MustParseAddr("10.128.0.5")
	addrB = netip.MustParseAddr("10.128.0.6")

	addrA6 = netip.MustParseAddr("fd00:1:2:3::a80:5")
)

func TestTaskReachesNodeDNSAndOutside(t *testing.T) {
	f := newFabric(t)
	task := newNS(t)
	f.attach(t, taskA, task, addrA)

	listen(t, f.node, netip.AddrPortFrom(netip.IPv6Unspecified(), 8000))
	listen(t, f.outside, netip.AddrPortFrom(netip.IPv6Unspecified(), 8000))
	listen(t, task, netip.AddrPortFrom(netip.IPv6Unspecified(), 80))

	for _, c := range []struct {
		name     string
		from     string
		to       netip.Addr
		port     uint16
		wantSeen netip.Addr
	}{
		{"task to node", task, nodeAddr, 8000, addrA},
		{"task to the node's neighbour", task, outsideAddr, 8000, nodeAddr},
		{"task to far outside", task, farAddr, 8000, nodeAddr},
		{"node to task", f.node, addrA, 80, nodeAddr},
		{"task to node by IPv6", task, nodeAddr6, 8000, addrA6},
		{"task to the node's neighbour by IPv6", task, outsideAddr6, 8000, nodeAddr6},
		{"task to far outside by IPv6", task, farAddr6, 8000, nodeAddr6},
		{"node to task by IPv6", f.node, addrA6, 80, nodeAddr6},
	} {
		t.Run(c.name, func(t *testing.T) {
			if seen := seenAs(t, c.from, netip.AddrPortFrom(c.to, c.port)); seen != c.wantSeen.String() {
				t.Errorf("seen as %s, want %s", seen, c.wantSeen)
			}
		})
	}
}

// ip returns the output of the ip command in a namespace.
func ip(t *testing.T, ns string, args ...string) string {
	t.Helper()
	var out []byte
	in(t, ns, func() (err error) {
		out, err = exec.Command("ip", args...).CombinedOutput()
		return err
	})
	var lines []string
	for line := range strings.Lines(string(out)) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return strings.Join(lines, "\n")
}

func TestTaskNamespace(t *testing.T) {
	f := newFabric(t)
	task := newNS(t)
	f.attach(t, taskA, task, addrA)

	in(t, task, func() error {
		if err := awaitUp("eth0"); err != nil {
			return err
		}
		eth0, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		attrs := eth0.Attrs()
		got := []any{attrs.MTU, attrs.HardwareAddr.String(), attrs.Flags&net.FlagUp != 0}
		want := []any{1450, "02:6f:0a:80:00:05", true}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("eth0 (-want +got):\n%s", diff)
		}
		return nil
	})
	for _, c := range []struct{ show, want string }{
		{"-4 route show", "default via 169.254.1.1 dev eth0 onlink"},
		{"-4 neighbour show", "169.254.1.1 dev eth0 lladdr 02:6f:a9:fe:01:01 PERMANENT"},
		{"-4 -brief address show dev eth0", "eth0@if3 UP 10.128.0.5/10"},
		{"-6 route show default", "default via fe80::1 dev eth0 metric 1024 pref medium"},
		{"-6 neighbour show", "fe80::1 dev eth0 lladdr 02:6f:a9:fe:01:01 PERMANENT"},
		{"-6 -brief address show dev eth0", "eth0@if3 UP fd00:1:2:3::a80:5/106"},
	} {
		if diff := cmp.Diff(c.want, ip(t, task, strings.Fields(c.show)...)); diff != "" {
			t.Errorf("ip %s (-want +got):\n%s", c.show, diff)
		}
	}
}

// The routes of an encrypted task have a smaller MTU, also if it ran before without encryption. The interface does not.
func TestEncryptedTask(t *testing.T) {
	f := newFabric(t)
	task := newNS(t)
	var indexes []int
	for _, encrypted := range []bool{false, true} {
		in(t, f.node, func() error {
			index, err := f.links.Attach(taskA, task, addrA, encrypted)
			indexes = append(indexes, index)
			return err
		})
	}
	if indexes[0] != indexes[1] {
		t.Errorf("the task has got another interface: %v", indexes)
	}
	in(t, task, func() error { return awaitUp("eth0") })
	for _, c := range []struct{ show, want string }{
		{"-4 route show", "default via 169.254.1.1 dev eth0 onlink mtu 1390"},
		{"-6 route show default", "default via fe80::1 dev eth0 metric 1024 mtu 1390 pref medium"},
	} {
		if got := ip(t, task, strings.Fields(c.show)...); strings.Join(strings.Fields(got), " ") != c.want {
			t.Errorf("%s: %q, want %q", c.show, got, c.want)
		}
	}
	in(t, task, func() error {
		eth0, err := netlink.LinkByName("eth0")
		if err == nil && eth0.Attrs().MTU != 1450 {
			t.Errorf("eth0 has an MTU of %d", eth0.Attrs().MTU)
		}
		return err
	})
}

func TestAttachAgainChangesNothing(t *testing.T) {
	f := newFabric(t)
	task := newNS(t)
	first := f.attach(t, taskA, task, addrA)
	listen(t, f.node, netip.AddrPortFrom(netip.IPv4Unspecified(), 8000))

	var updates int
	in(t, f.node, func() error {
		// The kernel sends its message about a link that is up with a delay.
		for _, name := range []string{"up0", DeviceName(taskA)} {
			if err := awaitUp(name); err != nil {
				return err
			}
		}
		changes := make(chan netlink.LinkUpdate, 64)
		done := make(chan struct{})
		defer close(done)
		if err := netlink.LinkSubscribe(changes, done); err != nil {
			return err
		}
		// A restarted daemon has only its configuration.
		again, err := New(f.links.cfg).Attach(taskA, task, addrA, false)
		if err != nil {
			return err
		}
		if again != first {
			t.Errorf("second Attach gave interface %d, first %d", again, first)
		}
		if err := New(f.links.cfg).Setup(); err != nil {
			return err
		}
		updates = len(changes)
		return nil
	})
	if updates != 0 {
		t.Errorf("second Attach changed links %d times", updates)
	}
	seenAs(t, task, netip.AddrPortFrom(nodeAddr, 8000))
}

func TestAttachRepairs(t *testing.T) {
	for _, c := range []struct {
		name  string
		spoil func(t *testing.T, f *fabric, old string)
		fresh bool // the task has a new namespace
	}{
		{name: "died before the alias", spoil: func(t *testing.T, f *fabric, _ string) {
			in(t, f.node, func() error {
				link, err := netlink.LinkByName(DeviceName(taskA))
				if err != nil {
					return err
				}
				return exec.Command("ip", "link", "set", link.Attrs().Name, "alias", "").Run()
			})
		}},
		{name: "died before the addresses", spoil: func(t *testing.T, f *fabric, old string) {
			in(t, old, func() error {
				eth0, err := netlink.LinkByName("eth0")
				if err != nil {
					return err
				}
				return netlink.LinkSetDown(eth0)
			})
		}},
		{name: "route lost", spoil: func(t *testing.T, f *fabric, old string) {
			in(t, f.node, func() error { return exec.Command("ip", "route", "del", addrA.String()).Run() })
		}},
		{name: "sandbox rebuilt", fresh: true, spoil: func(*testing.T, *fabric, string) {}},
		{name: "address changed", spoil: func(t *testing.T, f *fabric, old string) {
			f.attach(t, taskA, old, addrB)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFabric(t)
			task := newNS(t)
			f.attach(t, taskA, task, addrA)
			c.spoil(t, f, task)
			if c.fresh {
				task = newNS(t)
			}
			f.attach(t, taskA, task, addrA)
			listen(t, f.outside, netip.AddrPortFrom(netip.IPv4Unspecified(), 8000))
			seenAs(t, task, netip.AddrPortFrom(farAddr, 8000))
		})
	}
}

func TestAttachRefusesForeignInterfaces(t *testing.T) {
	f := newFabric(t)
	task := newNS(t)
	in(t, f.node, func() error {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = DeviceName(taskA)
		return netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs})
	})
	in(t, f.node, func() error {
		_, err := f.links.Attach(taskA, task, addrA, false)
		if err == nil || !strings.Contains(err.Error(), "is not of task") {
			t.Errorf("a foreign interface of the same name: got %v", err)
		}
		if err := f.links.Purge(); err != nil {
			return err
		}
		_, err = netlink.LinkByName(DeviceName(taskA))
		return err // Purge has not removed it
	})
}

func TestListDetachPurge(t *testing.T) {
	f := newFabric(t)
	a := f.attach(t, taskA, newNS(t), addrA)
	b := f.attach(t, taskB, newNS(t), addrB)
	list := func(want map[api.TaskID]int) {
		t.Helper()
		in(t, f.node, func() error {
			got, err := f.links.List()
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("List (-want +got):\n%s", diff)
			}
			return err
		})
	}
	list(map[api.TaskID]int{taskA: a, taskB: b})
	for range 2 {
		in(t, f.node, func() error { return f.links.Detach(taskA) })
		list(map[api.TaskID]int{taskB: b})
	}

	in(t, f.node, func() error {
		return exec.Command("nft", "add table ip other; add chain ip other c { type filter hook forward priority 0; policy drop; }").Run()
	})
	for range 2 {
		in(t, f.node, func() error { return f.links.Purge() })
	}
	list(map[api.TaskID]int{})
	if got := ip(t, f.node, "-6", "route", "show", "default"); got != "default via 2001:db8:1::2 dev up0 metric 1024 pref medium" {
		t.Errorf("IPv6 default routes after Purge: %s", got)
	}
	if got := ip(t, f.node, "-4", "route", "show", "table", "all", "type", "unreachable"); got != "" {
		t.Errorf("unreachable routes after Purge: %s", got)
	}
	in(t, f.node, func() error {
		out, err := exec.Command("nft", "list", "tables").CombinedOutput()
		if diff := cmp.Diff("table ip other\n", string(out)); diff != "" {
			t.Errorf("tables after Purge (-want +got):\n%s", diff)
		}
		return err
	})
}

func TestRoutesOfTheNode(t *testing.T) {
	f := newFabric(t)
	f.attach(t, taskA, newNS(t), addrA)
	in(t, f.node, func() error {
		if addr, err := DefaultAddr(); err != nil || addr != nodeAddr {
			t.Errorf("DefaultAddr() = %s, %v", addr, err)
		}
		if uplink, err := UplinkOf(nodeAddr); err != nil || uplink.Name != "up0" || uplink.MTU != 1500 {
			t.Errorf("UplinkOf(%s) = %+v, %v", nodeAddr, uplink, err)
		}
		if _, err := UplinkOf(farAddr); err == nil {
			t.Errorf("UplinkOf(%s) found a device", farAddr)
		}
		if name := DefaultDevice(); name != "up0" {
			t.Errorf("DefaultDevice() = %q", name)
		}
		if entrances, err := f.links.Entrances(func(string) bool { return true }); err != nil || len(entrances) > 0 {
			t.Errorf("entrances without another device: %v, %v", entrances, err)
		}
		// The task's own route, which is in the pool, does not count.
		used, err := UsedNetworks()
		for prefix, want := range map[netip.Prefix]string{
			pool:                                    "",
			netip.MustParsePrefix("192.0.0.0/8"):    "the route 192.0.2.0/24 dev up0",
			netip.MustParsePrefix("192.0.2.128/25"): "the route 192.0.2.0/24 dev up0",
		} {
			if got := api.UserOf(prefix, used); err != nil || got != want {
				t.Errorf("%s uses %s (%v), want %q", got, prefix, err, want)
			}
		}
		if err := give("up0", netip.MustParsePrefix("192.0.2.9/24")); err != nil {
			return err
		}
		if _, err := DefaultAddr(); err == nil || !strings.Contains(err.Error(), "--advertise-addr") {
			t.Errorf("DefaultAddr() with two addresses: %v", err)
		}
		return nil
	})
	in(t, newNS(t), func() error {
		if _, err := DefaultAddr(); err == nil || !strings.Contains(err.Error(), "--advertise-addr") {
			t.Errorf("DefaultAddr() without a route: %v", err)
		}
		if name := DefaultDevice(); name != "" {
			t.Errorf("DefaultDevice() without a route = %q", name)
		}
		return nil
	})
}

// Without a default route, the kernel returns an error that the eBPF programs can distinguish from
// an address of the node. A default route has priority, whichever table it is in.
func TestNoDefaultRoute(t *testing.T) {
	f := newFabric(t)
	sh(t, f.node, "ip route del default\nip -6 route del default via "+outsideAddr6.String())
	in(t, f.node, func() error {
		for _, addr := range []netip.Addr{farAddr, farAddr6} {
			if _, err := netlink.RouteGet(addr.AsSlice()); !errors.Is(err, unix.EHOSTUNREACH) {
				t.Errorf("route to %s: %v", addr, err)
			}
		}
		return nil
	})
	listen(t, f.outside, netip.AddrPortFrom(farAddr, 8000))
	for _, table := range []string{"main", "100", "default"} {
		sh(t, f.node, "ip rule add priority 32766 lookup 100\nip route add default via 192.0.2.2 table "+table)
		seenAs(t, f.node, netip.AddrPortFrom(farAddr, 8000))
		sh(t, f.node, "ip route del default via 192.0.2.2 table "+table+"\nip rule del lookup 100")
	}
}

func TestDoComesBack(t *testing.T) {
	inode := func(path string) uint64 {
		var st unix.Stat_t
		if err := unix.Stat(path, &st); err != nil {
			t.Fatal(err)
		}
		return st.Ino
	}
	ns := newNS(t)
	before := inode("/proc/thread-self/ns/net")
	var inside uint64
	in(t, ns, func() error { inside = inode("/proc/thread-self/ns/net"); return nil })
	if inside != inode(ns) {
		t.Error("Do ran outside the namespace")
	}
	for range 64 {
		if now := inode("/proc/thread-self/ns/net"); now != before {
			t.Fatal("a thread was left in the namespace")
		}
	}
	if err := Do("/nonexistent", func() error { return nil }); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Do(/nonexistent): %v", err)
	}
}

// Tasks have no IPv6 if the MTU is too small or the node has IPv6 turned off. The uplink still
// accepts router advertisements.
func TestIPv6WherePossible(t *testing.T) {
	f := newFabric(t)
	in(t, f.node, func() error {
		if got, err := os.ReadFile("/proc/sys/net/ipv6/conf/up0/accept_ra"); string(got) != "2\n" || err != nil {
			t.Errorf("accept_ra of the uplink: %q, %v", got, err)
		}
		return exec.Command("ip", "link", "set", "up0", "mtu", "1300").Run()
	})
	task := newNS(t)
	f.attach(t, taskA, task, addrA)
	if got := ip(t, task, "-6", "-brief", "address", "show", "dev", "eth0"); got != "" {
		t.Errorf("a task with an MTU of 1250 bytes has %s", got)
	}

	off := newNS(t)
	in(t, off, func() error {
		return errors.Join(os.WriteFile("/proc/sys/net/ipv6/conf/all/disable_ipv6", []byte("1"), 0),
			exec.Command("ip", "link", "add", "up0", "type", "bridge").Run(), f.links.Setup())
	})
	task = newNS(t)
	in(t, off, func() error {
		_, err := f.links.Attach(taskA, task, addrA, false)
		return err
	})
	if got := ip(t, task, "-6", "-brief", "address", "show", "dev", "eth0"); got != "" {
		t.Errorf("a task of a node without IPv6 has %s", got)
	}

	// The remedy that `orch doctor` gives: IPv6 is turned on, and the task is replaced.
	expect := func(wantOff, wantAddress bool) {
		t.Helper()
		in(t, off, func() error {
			has, err := f.links.HasAddress6(task)
			if IPv6IsOff() != wantOff || has != wantAddress {
				t.Errorf("IPv6 is off: %v, the task has an address: %v; want %v and %v", IPv6IsOff(), has, wantOff, wantAddress)
			}
			return err
		})
	}
	expect(true, false)
	in(t, off, func() error { return sysctl("net/ipv6/conf/all/disable_ipv6", "0") })
	expect(false, false)
	task = newNS(t)
	in(t, off, func() error {
		_, err := f.links.Attach(taskA, task, addrA, false)
		return err
	})
	expect(false, true)
}

// List succeeds while devices come and go, as they do with each container. The kernel then marks
// long lists as inconsistent.
func TestListDuringChanges(t *testing.T) {
	f := newFabric(t)
	bridge := func(name string) netlink.Link {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = name
		return &netlink.Bridge{LinkAttrs: attrs}
	}
	const many = 50 // more than the kernel returns in one message
	in(t, f.node, func() error {
		for i := range many {
			if err := netlink.LinkAdd(bridge(fmt.Sprint("br", i))); err != nil {
				return err
			}
		}
		return nil
	})
	ctx, stop := context.WithCancel(t.Context())
	changed := make(chan error)
	go func() {
		changed <- Do(f.node, func() (err error) {
			for ctx.Err() == nil && err == nil {
				err = errors.Join(netlink.LinkAdd(bridge("other0")), netlink.LinkDel(bridge("other0")))
			}
			return err
		})
	}()
	err := Do(f.node, func() error {
		for range 200 {
			if _, err := f.links.List(); err != nil {
				return err
			}
		}
		return nil
	})
	stop()
	if err := errors.Join(err, <-changed); err != nil {
		t.Error(err)
	}
}
