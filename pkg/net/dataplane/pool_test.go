package dataplane_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// office is an address of the pool that nothing in the cluster has.
var office = netip.MustParseAddr("10.150.3.7")

// lend gives the client a further address until the test ends. The nodes reach the client as their gateway.
func (c *cluster) lend(addr netip.Addr) {
	c.client.ip(fmt.Sprintf("addr add %s/32 dev lo\n", addr))
	c.t.Cleanup(func() { c.client.ip(fmt.Sprintf("addr del %s/32 dev lo\n", addr)) })
	for _, n := range c.nodes {
		n.ip(fmt.Sprintf("route add %s via %s metric 10\n", addr, clientAddr))
		c.t.Cleanup(func() { n.ip(fmt.Sprintf("route del %s via %s metric 10\n", addr, clientAddr)) })
	}
}

// listenTCP accepts connections until the test ends, and does not read them.
func (s *space) listenTCP(addr netip.Addr) netip.AddrPort {
	var l net.Listener
	s.must(func() (err error) {
		l, err = net.Listen("tcp4", netip.AddrPortFrom(addr, 0).String())
		return err
	})
	s.t.Cleanup(func() { l.Close() })
	return l.Addr().(*net.TCPAddr).AddrPort()
}

// sessionsOf counts a node's sessions with this client.
func (n *node) sessionsOf(client netip.Addr) int {
	n.t.Helper()
	count, err := n.dp.SessionsOf(client)
	if err != nil {
		n.t.Fatal(err)
	}
	return count
}

// Another machine has an unused address of the pool. Only tasks cannot call it.
func testMachineInThePool(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	c.lend(office)
	from, server := netip.AddrPortFrom(office, 0), c.client.listenTCP(office)
	for _, n := range c.nodes {
		in, err := c.client.dialFrom(from, n.listenTCP(n.addr), patience)
		if err != nil {
			t.Fatalf("to a program of %s: %v; verdicts %v", n.name, err, nonZero(n))
		}
		reset(in)
		out, err := n.dial(server)
		if err != nil {
			t.Fatalf("from a program of %s: %v", n.name, err)
		}
		reset(out)
		conn, err := c.client.dialFrom(from, n.published(), patience)
		if err != nil {
			t.Fatalf("to the published port of %s: %v", n.name, err)
		}
		defer reset(conn)
		call := func() {
			name, seen, err := whoOn(conn)
			if err != nil || name != "web2" || netip.MustParseAddrPort(seen).Addr() != office {
				t.Errorf("through %s: %q for client %s: %v", n.name, name, seen, err)
			}
		}
		if call(); n != c.web[1].node {
			c.wantWay(c.dsr, call, "through %s", n.name)
		}
		if got := n.trace(netip.AddrPortFrom(office, 40000), netip.Addr{}, publishedPort); got.Backend != c.web[1].app() {
			t.Errorf("%s: traced %+v", n.name, got)
		}
	}
	c.nodes[1].sweep()
	if got := c.nodes[1].sessionsOf(office); got < len(c.nodes) {
		t.Errorf("%d sessions are left after a sweep, want those of %d open connections", got, len(c.nodes))
	}
	if _, err := c.caller.dial(server); !errors.Is(err, unix.EHOSTUNREACH) {
		t.Errorf("a task calls the machine: %v, want a refusal", err)
	}
}

func testSessionsOfAGoneTask(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	n := c.nodes[1]
	for _, to := range []netip.AddrPort{virtual(appPort), c.nodes[0].published()} {
		conn, err := c.caller.dial(to)
		if err != nil {
			t.Fatal(err)
		}
		defer reset(conn)
		if _, _, err := whoOn(conn); err != nil {
			t.Fatal(err)
		}
		// A task that has gone sends nothing more. A delayed acknowledgment would open a new
		// session, which the node would take for that of another machine in the pool.
		c.caller.ip(fmt.Sprintf("route add blackhole %s\n", to.Addr()))
		defer c.caller.ip(fmt.Sprintf("route del blackhole %s\n", to.Addr()))
	}
	if n.sweep(); n.sessionsOf(c.caller.addr) < 2 {
		t.Fatal("a sweep has deleted the sessions of a task that is there")
	}
	defer c.apply(c.backends(2)...)
	plan := c.plan(n, c.backends(2)...)
	plan.Endpoints = slices.DeleteFunc(plan.Endpoints, func(e api.PlanEndpoint) bool { return e.Addr == c.caller.addr })
	n.apply(plan)
	n.sweep()
	if left := n.sessionsOf(c.caller.addr); left > 0 {
		t.Errorf("%d sessions of the task stay", left)
	}
}
