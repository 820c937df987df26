package netdev

import (
	"context"
	"errors"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// sh runs shell commands in a namespace.
func sh(t *testing.T, ns, commands string) {
	t.Helper()
	in(t, ns, func() error {
		out, err := exec.Command("sh", "-ec", commands).CombinedOutput()
		if err != nil {
			return errors.New(string(out))
		}
		return nil
	})
}

// state returns everything that Links manages on a node.
func (f *fabric) state(t *testing.T) string {
	t.Helper()
	parts := []string{ip(t, f.node, "-4", "route", "get", addrA.String()),
		ip(t, f.node, "-4", "route", "show", "table", "all", "type", "unreachable"), ip(t, f.node, "-6", "route", "show", "type", "unreachable")}
	for _, table := range []string{"ip filter", "ip orch", "ip6 orch"} {
		in(t, f.node, func() error {
			rules, _ := exec.Command("nft", "--stateless", "list", "table "+table).CombinedOutput() // or the error that there is none
			parts = append(parts, string(rules))
			return nil
		})
	}
	return strings.Join(parts, "\n")
}

// The node restores what other programs remove.
func TestRepair(t *testing.T) {
	f := newFabric(t)
	task := newNS(t)
	// The Docker Engine's rules, which it also sets after a restart.
	const engine = "iptables -P FORWARD DROP; iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER\n"
	sh(t, f.node, engine)
	f.attach(t, taskA, task, addrA)
	in(t, f.node, func() error {
		return errors.Join(f.links.Setup(), f.links.GuardMembers([]netip.Addr{nodeAddr, outsideAddr}))
	})
	for _, ns := range []string{f.node, f.outside} {
		listen(t, ns, netip.AddrPortFrom(netip.IPv4Unspecified(), 8000))
	}
	whole := f.state(t)

	ctx, cancel := context.WithCancel(t.Context())
	looks, ended := make(chan []string, 100), make(chan error)
	go func() {
		ended <- Do(f.node, func() error {
			return Watch(ctx, func() error {
				repaired, err := f.links.Repair()
				looks <- repaired
				return err
			})
		})
	}()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	if first := <-looks; first != nil {
		t.Errorf("%q was missing at the start", first)
	}

	for _, c := range []struct{ name, change string }{
		{"the uplink loses its address, and gets it back", "ip addr del 192.0.2.1/24 dev up0\nip addr add 192.0.2.1/24 dev up0\nip route add default via 192.0.2.2"},
		{"the uplink goes down and up", "ip link set up0 down\nip addr flush dev up0 scope global\nip link set up0 up\nip addr add 192.0.2.1/24 dev up0\nip route add default via 192.0.2.2"},
		{"the network is configured again", "ip route flush type unreachable table all\nip -6 route flush type unreachable\nip addr add 192.0.2.9/24 dev up0\nip addr del 192.0.2.9/24 dev up0"},
		{"all rules are flushed, and the engine is restarted", "nft flush ruleset\n" + engine},
		{"a network manager configures the task's device", "ip neigh flush nud permanent dev " + DeviceName(taskA) + "\nip route flush dev " + DeviceName(taskA)},
		{"a rule is removed", "nft flush chain ip orch postrouting"},
		{"the members are removed", "nft flush set ip orch members"},
	} {
		sh(t, f.node, c.change)
		await(t, c.name, whole, func() string { return f.state(t) })
		for to, want := range map[netip.Addr]netip.Addr{nodeAddr: addrA, farAddr: nodeAddr} {
			if seen := seenAs(t, task, netip.AddrPortFrom(to, 8000)); seen != want.String() {
				t.Errorf("%s: %s sees the task as %s, want %s", c.name, to, seen, want)
			}
		}
	}
	// Tasks reach the node's other addresses while the uplink has none.
	sh(t, f.node, "ip addr add 169.254.7.53/32 scope host dev lo\nip addr flush dev up0")
	await(t, "route without an address of the uplink", "true", func() string {
		return strconv.FormatBool(strings.Contains(ip(t, f.node, "-4", "route", "show"), addrA.String()+" dev "+DeviceName(taskA)))
	})
	seenAs(t, task, netip.MustParseAddrPort("169.254.7.53:8000"))
	// The repair itself is the last change, so the calls end.
	for {
		select {
		case <-looks:
		case <-time.After(5 * settleTime):
			return
		}
	}
}

// A DHCP client that restarts removes the node's address for a moment. Replies reach tasks without a repair.
func TestRouteOutlastsAddress(t *testing.T) {
	f, task := newFabric(t), newNS(t)
	f.attach(t, taskA, task, addrA)
	listen(t, f.outside, netip.AddrPortFrom(netip.IPv4Unspecified(), 8000))
	sh(t, f.node, "ip addr del 192.0.2.1/24 dev up0\nip addr add 192.0.2.1/24 dev up0\nip route add default via 192.0.2.2")
	if seen := seenAs(t, task, netip.AddrPortFrom(farAddr, 8000)); seen != nodeAddr.String() {
		t.Errorf("%s sees the task as %s, want %s", farAddr, seen, nodeAddr)
	}
}

// Each new container has a link-local address, which must not cause a repair.
func TestLinkLocalAddressIsNoChange(t *testing.T) {
	ns, changed := newNS(t), make(chan struct{}, 1)
	sh(t, ns, "ip link add a0 up type veth peer name b0")
	in(t, ns, func() error {
		socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_IPV6_IFADDR)
		if err == nil {
			t.Cleanup(socket.Close)
			go notify(socket, changed, relevant)
		}
		return err
	})
	sh(t, ns, "ip addr add fe80::7/64 dev a0 nodad")
	select {
	case <-changed:
		t.Error("a link-local address counts as a change")
	case <-time.After(5 * settleTime):
	}
	sh(t, ns, "ip addr add 2001:db8::7/64 dev a0 nodad")
	select {
	case <-changed:
	case <-time.After(patience):
		t.Error("a global address does not count as a change")
	}
}

// A device becomes an entrance as soon as it has an address, of either family.
func TestEntrancesAreFoundAtOnce(t *testing.T) {
	f := newFabric(t)
	ctx, cancel := context.WithCancel(t.Context())
	var known atomic.Int32
	ended := make(chan error)
	go func() {
		ended <- Do(f.node, func() error {
			return Watch(ctx, func() error {
				entrances, err := f.links.Entrances(func(string) bool { return true })
				known.Store(int32(len(entrances)))
				return err
			})
		})
	}()
	for _, c := range []struct{ change, want string }{
		{"ip link add side0 up type bridge\nip addr add 2001:db8:3::1/64 dev side0", "1"},
		{"ip addr del 2001:db8:3::1/64 dev side0", "0"},
		{"ip addr add 203.0.113.1/24 dev side0", "1"},
		{"ip link del side0", "0"},
	} {
		sh(t, f.node, c.change)
		await(t, c.change, c.want, func() string { return strconv.Itoa(int(known.Load())) })
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// await waits until get returns want.
func await(t *testing.T, what, want string, get func() string) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		diff := cmp.Diff(want, get())
		if diff == "" {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s (-want +got):\n%s", what, diff)
		}
	}
}
