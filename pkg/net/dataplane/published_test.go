package dataplane_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// publish applies a plan with one published port to every node. Each node has its own address
// and backends.
func (c *cluster) publish(host bool, at func(*node) (netip.Addr, []api.Backend)) {
	c.t.Helper()
	for _, n := range c.nodes {
		plan := c.plan(n)
		plan.Frontends = nil
		if addr, backends := at(n); len(backends) > 0 {
			plan.Frontends = []api.Frontend{{
				FrontendKey: api.FrontendKey{Addr: addr, Port: publishedPort, Protocol: api.TCP},
				Service:     "web", Host: host, Backends: backends,
			}}
		}
		n.apply(plan)
	}
}

// A port that is published on one address is closed on the node's other addresses.
func testPublishedOnAnAddress(t *testing.T, c *cluster) {
	for _, addr := range []netip.Addr{c.nodes[0].addr, outer6(c.nodes[0].addr)} {
		c.publish(false, func(*node) (netip.Addr, []api.Backend) { return addr, c.backends(2) })
		for _, to := range []netip.Addr{c.nodes[0].addr, outer6(c.nodes[0].addr), c.nodes[1].addr} {
			name, _, err := c.client.who(netip.AddrPortFrom(to, publishedPort))
			if open := to == addr; open && name != "web2" || !open && err == nil {
				t.Errorf("published on %s, called at %s: %q, %v", addr, to, name, err)
			}
		}
	}
}

// A port that is published on all addresses answers on every address of the routing table,
// also on new ones, and not on addresses with a route to elsewhere.
func testPublishedOnFurtherAddresses(t *testing.T, c *cluster) {
	n := c.nodes[0]
	second := netip.AddrPortFrom(netip.MustParseAddr("172.31.77.51"), publishedPort)
	beyond := netip.AddrPortFrom(netip.MustParseAddr("203.0.113.51"), publishedPort)
	c.client.ip(fmt.Sprintf("route add %s via %s\n", beyond.Addr(), n.addr))
	defer c.client.ip(fmt.Sprintf("route del %s\n", beyond.Addr()))
	n.ip(fmt.Sprintf("route add unreachable %s\n", beyond.Addr()))
	defer n.ip(fmt.Sprintf("route del unreachable %s\n", beyond.Addr()))
	for i, w := range c.web[:2] { // on this node, and on another
		c.apply(c.backends(i + 1)...)
		n.ip(fmt.Sprintf("addr add %s/24 dev eth0\n", second.Addr()))
		name, client, err := c.client.who(second)
		if err != nil || name != w.name || client.Addr() != clientAddr {
			t.Errorf("%s: %q answers and sees %s: %v; verdicts %v", second, name, client, err, nonZero(n))
		}
		u, err := c.client.datagrams(second)
		if err != nil {
			t.Fatal(err)
		}
		if name, seen, err := exchange(u, 100); err != nil || name != w.name || seen != clientAddr {
			t.Errorf("udp %s: %q answers and sees %s: %v", second, name, seen, err)
		}
		u.Close()
		if conn, err := c.client.dialFrom(netip.AddrPort{}, beyond, time.Second); err == nil {
			conn.Close()
			t.Errorf("%s answers, but is no address of the node", beyond)
		}
		n.ip(fmt.Sprintf("addr del %s/24 dev eth0\n", second.Addr()))
	}
}

// A broadcast reaches no published port. Otherwise a task would get it once from each node.
func testBroadcast(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	all := netip.AddrPortFrom(netip.MustParseAddr("172.31.77.255"), publishedPort)
	if err := c.client.sendUDP(all, []byte("is anybody there?")); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.nodes {
		after, err := c.client.datagrams(n.published())
		if err != nil {
			t.Fatal(err)
		}
		defer after.Close()
		if _, _, err := exchange(after, 100); err != nil {
			t.Fatal(err)
		}
		list, err := n.dp.Flows(api.NetFlowsRequest{Client: clientAddr, Limit: allFlows})
		if err != nil {
			t.Fatal(err)
		}
		if i := slices.IndexFunc(list.Flows, func(f api.NetFlow) bool { return f.Frontend == all }); i >= 0 {
			t.Errorf("%s took a broadcast for a client's request: %+v", n.name, list.Flows[i])
		}
	}
}

// Tasks can send datagrams from a source port with the number of a published port, as servers
// of SIP and NTP do. They get the answers, although new flows go to other tasks of the
// service.
func TestDatagramsFromAPublishedNumber(t *testing.T) {
	for _, mode := range []dataplane.Mode{dataplane.ModeXDP, dataplane.ModeTC} {
		t.Run(string(mode), func(t *testing.T) {
			c := newCluster(t, mode)
			n := c.nodes[0]
			links := netdev.New(netdev.Config{Uplink: "eth0", Pool: pool, Pool6: pool6})
			n.must(func() error { return links.Setup() })
			server := &task{space: c.client, name: "server"}
			server.serve(9000)
			c.apply(c.backends(2, 3)...)
			for to, own := range map[netip.Addr]netip.Addr{clientAddr: n.addr, outer6(clientAddr): outer6(n.addr)} {
				var conn net.Conn
				network := map[bool]string{true: "udp4", false: "udp6"}[to.Is4()] // one port for both
				c.web[0].must(func() (err error) {
					conn, err = net.DialUDP(network, &net.UDPAddr{Port: publishedPort}, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9000)))
					return err
				})
				defer conn.Close()
				for range 3 {
					if name, seen, err := exchange(conn, 100); err != nil || name != "server" || seen != own {
						t.Fatalf("%s: %q answers, and sees %s: %v; verdicts %v", to, name, seen, err, nonZero(n))
					}
				}
				for port, want := range map[uint16]string{9000: dataplane.NotOurs, 9001: "forwarded-tunnel"} {
					var trace *api.NetTrace
					n.must(func() (err error) {
						trace, err = n.dp.Trace(api.NetTraceRequest{Client: netip.AddrPortFrom(to, port), Addr: own, Port: publishedPort, Protocol: api.UDP})
						return err
					})
					if trace.Verdict != want {
						t.Errorf("from %s, port %d: traced %+v, want %q", to, port, trace, want)
					}
				}
			}
		})
	}
}

// Peers of a server keep sending when its task is gone. Another task of the service then gets
// their datagrams, even if the next task there has sent from the same port.
func TestPeersOfAGoneTask(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	n, gone, next := c.nodes[0], c.web[0], c.caller
	links := netdev.New(netdev.Config{Uplink: "eth0", Pool: pool, Pool6: pool6})
	n.must(func() error { return links.Setup() })
	for addr, own := range map[netip.Addr]netip.Addr{clientAddr: n.addr, outer6(clientAddr): outer6(n.addr)} {
		c.apply(c.backends(2)...)
		at, published := netip.AddrPortFrom(addr, 9100), netip.AddrPortFrom(own, publishedPort)
		peer := c.client.datagramsFrom(at, published)
		task := gone.datagramsFrom(netip.AddrPortFrom(netip.Addr{}, publishedPort), at)
		for _, way := range [][2]net.Conn{{task, peer}, {peer, task}} {
			if _, err := way[0].Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
			way[1].SetReadDeadline(time.Now().Add(patience))
			if _, err := way[1].Read(make([]byte, 10)); err != nil {
				t.Fatalf("from %s to %s: %v; verdicts %v", way[0].LocalAddr(), way[0].RemoteAddr(), err, nonZero(n))
			}
		}
		task.Close()
		plan := c.plan(n, c.backends(2)...)
		plan.Endpoints = slices.DeleteFunc(plan.Endpoints, func(e api.PlanEndpoint) bool { return e.Addr == gone.addr })
		n.apply(plan)
		if _, err := next.datagramsFrom(netip.AddrPortFrom(netip.Addr{}, publishedPort), at).Write([]byte("hello")); err != nil {
			t.Fatal(err)
		}
		if name, seen, err := exchange(peer, 100); err != nil || name != c.web[1].name || seen != addr {
			t.Errorf("%s to %s: %q answers, and sees %s: %v; verdicts %v", at, published, name, seen, err, nonZero(n))
		}
	}
}

// datagramsFrom opens a connected UDP socket with this source port.
func (s *space) datagramsFrom(from, to netip.AddrPort) (c net.Conn) {
	s.t.Helper()
	network := map[bool]string{true: "udp4", false: "udp6"}[to.Addr().Is4()] // one port for both
	s.must(func() (err error) {
		c, err = net.DialUDP(network, net.UDPAddrFromAddrPort(from), net.UDPAddrFromAddrPort(to))
		return err
	})
	s.t.Cleanup(func() { c.Close() })
	return c
}

// On a node without a default route, a task calls an address outside, at the number of a
// published port. The node does not take the address for its own.
func TestCallOutsideWithoutDefaultRoute(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	n := c.nodes[0]
	links := netdev.New(netdev.Config{Uplink: "eth0", Pool: pool})
	n.must(func() error { return links.Setup() })
	c.apply(c.backends(1)...)
	c.caller.asks(n.published(), "web1", c.caller.addr)
	c.caller.refused(netip.AddrPortFrom(netip.MustParseAddr("203.0.113.51"), publishedPort), syscall.EHOSTUNREACH)
}

// A port of mode host is open on the nodes that run a task, and leads to that task. Tasks
// reach it on other nodes by their node's routes.
func testHostPort(t *testing.T, c *cluster) {
	local := func(n *node) []api.Backend {
		for i, w := range c.web[:2] {
			if w.node == n {
				return c.backends(i + 1)
			}
		}
		return nil
	}
	c.publish(true, func(n *node) (netip.Addr, []api.Backend) { return netip.IPv4Unspecified(), local(n) })
	for _, n := range c.nodes {
		for _, to := range []netip.AddrPort{n.published(), n.published6()} {
			name, client, err := c.client.who(to)
			switch {
			case len(local(n)) == 0:
				if err == nil {
					t.Errorf("%s has no task, but %q answers at %s", n.name, name, to)
				}
			case err != nil || client.Addr().Is4() && client.Addr() != clientAddr:
				t.Errorf("at %s: %q sees %s: %v", to, name, client, err)
			}
		}
	}
	own, other := c.caller.node, c.nodes[1]
	if name, _, err := c.caller.who(own.published()); err != nil || name != "web1" {
		t.Errorf("from a task to its own node: %q, %v", name, err)
	}
	// A task's packet to a host port of another node goes outside. Without masquerading, no answer arrives.
	c.unanswered(c.caller.space, netip.AddrPort{}, other.published(), func() uint64 { return own.stats().Verdicts["passed-outside"].Packets })
}

// A service has two published ports. A client uses one source port for both.
func testTwoPortsOneSource(t *testing.T, c *cluster) {
	second := uint16(publishedPort + 1)
	for _, n := range c.nodes {
		plan := c.plan(n, c.backends(2)...)
		again := plan.Frontends[0]
		again.Port = second
		plan.Frontends = append(plan.Frontends, again)
		n.apply(plan)
	}
	for _, family := range []struct{ client, node netip.Addr }{
		{clientAddr, c.nodes[0].addr},
		{outer6(clientAddr), outer6(c.nodes[0].addr)},
	} {
		from := netip.AddrPortFrom(family.client, 45700)
		seen := make(map[string]bool)
		for _, port := range []uint16{publishedPort, second} {
			conn, err := c.client.dialFrom(from, netip.AddrPortFrom(family.node, port), patience)
			if err != nil {
				t.Fatalf("from %s to port %d: %v", from, port, err)
			}
			defer conn.Close()
			answer, err := ask(conn, "who")
			if err != nil || !strings.HasPrefix(answer, "web2 ") || !strings.Contains(answer, family.client.String()) {
				t.Errorf("from %s to port %d: %q, %v", from, port, answer, err)
			}
			seen[answer] = true
		}
		if len(seen) != 2 {
			t.Errorf("the task cannot tell the two connections of %s apart: %v", from, seen)
		}
	}
}

// The node's own services at a link-local address, or at one loopback address, keep their port
// when it is published. So tasks and the node can resolve names when a service publishes port
// 53.
func testPublishedNumberOfTheNodesOwn(t *testing.T, c *cluster) {
	n := c.nodes[0]
	own := &task{space: n.space, name: "own", node: n}
	nameServer := netip.MustParseAddrPort("169.254.20.53:8080")
	resolver, resolver6 := netip.MustParseAddrPort("127.0.0.53:8080"), netip.MustParseAddrPort("[::1]:8080")
	for _, at := range []netip.AddrPort{nameServer, resolver, resolver6} {
		own.serveAt(at)
	}
	for i, w := range c.web[:2] {
		c.apply(c.backends(i + 1)...)
		c.caller.asks(nameServer, "own", c.caller.addr)
		if trace := n.trace(netip.AddrPortFrom(c.caller.addr, 40000), nameServer.Addr(), publishedPort); trace.Verdict != "passed-outside" {
			t.Errorf("traced from a task: %+v", trace)
		}
		for to, want := range map[netip.AddrPort]string{
			nameServer: "own", resolver: "own", resolver6: "own",
			netip.MustParseAddrPort("127.0.0.1:8080"): w.name, n.published(): w.name, n.published6(): w.name,
		} {
			if name, _, err := n.who(to); err != nil || name != want {
				t.Errorf("the node to %s: %q answers, want %q: %v; verdicts %v", to, name, want, err, nonZero(n))
			}
			u, err := n.datagrams(to)
			if err != nil {
				t.Fatal(err)
			}
			defer u.Close()
			if name, _, err := exchange(u, 64); err != nil || name != want {
				t.Errorf("the node to %s by udp: %q answers, want %q: %v", to, name, want, err)
			}
		}
	}
}

// A process that chose a source port with the number of a published port gets its answers. So
// does a task that got such a port by masquerading.
func testCallsFromAPublishedNumber(t *testing.T, c *cluster) {
	const port = 9000
	n := c.nodes[0]
	server := &task{space: c.client, name: "server"}
	server.serve(port)
	for i := range c.web[:2] {
		c.apply(c.backends(i + 1)...)
		for from, to := range map[netip.Addr]netip.Addr{n.addr: clientAddr, outer6(n.addr): outer6(clientAddr)} {
			conn, err := n.dialFrom(netip.AddrPortFrom(from, publishedPort), netip.AddrPortFrom(to, port), patience)
			if err != nil {
				t.Errorf("from %s: %v; verdicts %v", from, err, nonZero(n))
				continue
			}
			for range 2 {
				if name, client, err := whoOn(conn); err != nil || name != "server" {
					t.Errorf("from %s: %q answers %s: %v; verdicts %v", from, name, client, err, nonZero(n))
				}
			}
			conn.(*net.TCPConn).SetLinger(0) // frees the port for the next connection
			conn.Close()
		}
	}
}
