package floating

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/tests/need"
)

// patience is how long an event may take on a busy machine.
const patience = time.Minute

// host is a network namespace of a test, with the interface eth0.
type host struct {
	*testing.T
	name string
}

// newPair returns two hosts on one cable, with the addresses 1 and 2 of 192.0.2.0/24 and 2001:db8::/64.
func newPair(t *testing.T) (a, b host) {
	need.Root(t)
	need.Program(t, "ip")
	hosts := make([]host, 2)
	for i := range hosts {
		hosts[i] = host{t, fmt.Sprintf("orch-floating-%d-%s-%d", os.Getpid(), strings.ReplaceAll(t.Name(), "/", "-"), i)}
		if out, err := exec.Command("ip", "netns", "add", hosts[i].name).CombinedOutput(); err != nil {
			t.Fatalf("new network namespace (tests need root): %v: %s", err, out)
		}
		t.Cleanup(func() { exec.Command("ip", "netns", "del", hosts[i].name).Run() })
	}
	hosts[0].ip("link add eth0 type veth peer name eth0 netns " + hosts[1].name)
	for i, h := range hosts {
		h.ip(fmt.Sprintf("addr add 192.0.2.%d/24 dev eth0\naddr add 2001:db8::%[1]d/64 dev eth0 nodad\nlink set eth0 up", i+1))
	}
	for _, h := range hosts {
		h.await("IPv6 works", func() bool { return strings.Contains(h.ip("addr show dev eth0 -tentative"), "fe80:") })
	}
	return hosts[0], hosts[1]
}

func (h host) ip(commands string) string {
	h.Helper()
	cmd := exec.Command("ip", "-n", h.name, "-batch", "-")
	cmd.Stdin = strings.NewReader(commands + "\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.Fatalf("ip %s: %v: %s", commands, err, out)
	}
	return string(out)
}

func (h host) in(fn func() error) {
	h.Helper()
	if err := netdev.Do("/run/netns/"+h.name, fn); err != nil {
		h.Fatal(err)
	}
}

func (h host) eth0() *Interface {
	h.Helper()
	var all []*Interface
	h.in(func() (err error) { all, err = Interfaces(); return err })
	if len(all) != 1 {
		h.Fatalf("%d interfaces, want eth0", len(all))
	}
	return all[0]
}

func (h host) hold(addr netip.Addr, lifetime time.Duration) {
	h.Helper()
	i := h.eth0()
	h.in(func() error { return Hold(i, addr, lifetime) })
}

func (h host) probe(addr netip.Addr, timeout time.Duration) (mac net.HardwareAddr) {
	h.Helper()
	i := h.eth0()
	h.in(func() (err error) { mac, err = Probe(i, addr, timeout, []*Interface{i}); return err })
	return mac
}

func (h host) await(what string, done func() bool) {
	h.Helper()
	for end := time.Now().Add(patience); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			h.Fatalf("%s: not after %v", what, patience)
		}
	}
}

// bothVersions runs a test with a floating address of each IP version. The IPv6 one is closer to the other host's
// address than the first host's own, so the kernel would prefer it as a source.
func bothVersions(t *testing.T, test func(t *testing.T, a, b host, addr netip.Addr)) {
	t.Parallel()
	for name, addr := range map[string]string{"4": "192.0.2.3", "6": "2001:db8::3"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newPair(t)
			test(t, a, b, netip.MustParseAddr(addr))
		})
	}
}

func TestLifetime(t *testing.T) {
	bothVersions(t, func(t *testing.T, a, _ host, addr netip.Addr) {
		a.hold(addr, time.Hour)
		if i := a.eth0(); !slices.Equal(i.Floating, []netip.Addr{addr}) || len(i.Own) != 2 || !i.Contains(addr) || !i.Carrier {
			t.Errorf("the interface is %+v", i)
		}
		index := a.eth0().Index
		a.in(func() error { return Release(index, addr) })
		a.in(func() error { return Release(index, addr) })
		if left := a.eth0().Floating; left != nil {
			t.Errorf("after the release: %v", left)
		}
		a.hold(addr, time.Hour)
		a.hold(addr, time.Second)
		a.await("the address expires", func() bool { return a.eth0().Floating == nil })
	})
}

func TestOwnTrafficKeepsItsSource(t *testing.T) {
	bothVersions(t, func(t *testing.T, a, _ host, addr netip.Addr) {
		a.ip("route add default via 192.0.2.2\nroute add default via 2001:db8::2")
		routes := func() string {
			return a.ip("route get 192.0.2.2\nroute get 198.51.100.1\nroute get 2001:db8::2\nroute get 2001:db8:1::1\nroute show")
		}
		before := routes()
		a.hold(addr, time.Hour)
		if after := routes(); after != before {
			t.Errorf("the routes were\n%s\nand are\n%s", before, after)
		}
		a.in(func() error {
			own, err := netdev.DefaultAddr()
			if own.String() != "192.0.2.1" {
				t.Errorf("the node would advertise %v", own)
			}
			return err
		})
	})
}

func TestProbe(t *testing.T) {
	bothVersions(t, func(t *testing.T, a, b host, addr netip.Addr) {
		a.hold(addr, time.Hour)
		if mac := a.probe(addr, 300*time.Millisecond); mac != nil {
			t.Errorf("the only holder hears %s", mac)
		}
		if got, want := b.probe(addr, patience), a.eth0().HardwareAddr; !slices.Equal(got, want) {
			t.Errorf("%q answers, want %s", got, want)
		}
		b.hold(addr, time.Hour)
		if got, want := a.probe(addr, patience), b.eth0().HardwareAddr; !slices.Equal(got, want) {
			t.Errorf("of two holders, one hears %q, want %s", got, want)
		}
	})
}

func TestAnnounce(t *testing.T) {
	bothVersions(t, func(_ *testing.T, a, b host, addr netip.Addr) {
		b.ip(fmt.Sprintf("neigh add %s lladdr 02:00:00:00:00:01 dev eth0 nud reachable", addr))
		a.hold(addr, time.Hour)
		i := a.eth0()
		a.in(func() error { return Announce(i, addr, func(f func()) { f() }) })
		b.await("the neighbor follows", func() bool { return strings.Contains(b.ip("neigh show "+addr.String()), i.HardwareAddr.String()) })
	})
}

func TestCarrier(t *testing.T) {
	t.Parallel()
	a, b := newPair(t)
	b.ip("link set eth0 down")
	a.await("the carrier is lost", func() bool { return !a.eth0().Carrier })
}

// A DHCP client that restarts adds the node's address again. If that is a /32, as at Hetzner, IPv4 sends from the
// interface's first address, deprecated or not.
func TestOwnAddressReturns(t *testing.T) {
	t.Parallel()
	a, _ := newPair(t)
	held := []netip.Addr{netip.MustParseAddr("203.0.113.7"), netip.MustParseAddr("203.0.113.8")}
	for _, addr := range held {
		a.hold(addr, time.Hour)
	}
	a.ip("addr del 192.0.2.1/24 dev eth0\naddr add 198.51.100.1/32 dev eth0\nroute add 192.0.2.2 dev eth0\nroute add default via 192.0.2.2")
	for _, addr := range held {
		a.hold(addr, time.Hour)
	}
	// Masquerading chooses like a route without a source.
	if route := a.ip("route get 198.51.100.9"); !strings.Contains(route, "src 198.51.100.1 ") {
		t.Errorf("the route is %s", route)
	}
	if i := a.eth0(); !slices.Equal(i.Floating, held) || len(i.Ahead) > 0 {
		t.Errorf("the interface is %+v", i)
	}
}
