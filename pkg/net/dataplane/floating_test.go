package dataplane_test

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A floating address moves from n1, which loses its power, to n2. The table of n2 has neither task of the open
// connections. They go on, whether the client or the task sends first.
func testFloatingAddress(t *testing.T, c *cluster) {
	four := netip.MustParseAddr("172.31.77.50")
	for _, addr := range []netip.Addr{four, outer6(four)} {
		old, next, at := c.nodes[0], c.nodes[1], netip.AddrPortFrom(addr, publishedPort)
		release := c.hold(old, addr)
		var asking, listening []net.Conn
		for _, task := range []int{2, 3} {
			c.apply(c.backends(task)...)
			asking, listening = append(asking, c.keptConn(at)), append(listening, c.keptConn(at))
		}
		datagrams, err := c.client.datagrams(at)
		if err != nil {
			t.Fatal(err)
		}
		defer datagrams.Close()
		served := func() {
			t.Helper()
			if name, _, err := exchange(datagrams, 100); err != nil || name != "web3" {
				t.Errorf("datagrams to %s: %q, %v", at, name, err)
			}
		}
		served()
		c.apply(append(draining(c.backends(2, 3)), c.backends(1)...)...)
		release()
		old.apply(api.NetworkPlan{})

		c.takeOver(next, addr)
		release = c.hold(next, addr)
		for _, conn := range listening {
			task, _ := kept.Load(conn.LocalAddr().String())
			fmt.Fprintln(task.(net.Conn), "news")
			conn.SetDeadline(time.Now().Add(patience))
			if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || line != "news\n" {
				t.Errorf("a silent client of %s: %q, %v", at, line, err)
			}
			conn.Close()
		}
		for i, conn := range asking {
			if answer, err := ask(conn, "who"); err != nil || !strings.HasPrefix(answer, c.web[i+1].name+" ") {
				t.Errorf("a connection to %s through %s: %q, %v", c.web[i+1].name, at, answer, err)
			}
			conn.Close()
		}
		served()
		release()
		c.apply(c.backends(1, 2, 3)...)
	}
}

// The old holder serves new connections without the address, but only if the client sends them to it.
func testHandover(t *testing.T, c *cluster) {
	c.apply(c.backends(1, 2, 3)...)
	four := netip.MustParseAddr("172.31.77.51")
	for _, addr := range []netip.Addr{four, outer6(four)} {
		old, at := c.nodes[0], netip.AddrPortFrom(addr, publishedPort)
		serve := func(length time.Duration) {
			t.Helper()
			if err := old.dp.ServeAddress(addr, length); err != nil {
				t.Fatal(err)
			}
		}
		sendTo := func(mac net.HardwareAddr) {
			c.client.ip(fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud permanent\n", addr, mac))
		}
		silent := func(when string) {
			t.Helper()
			c.client.must(func() error {
				if conn, err := net.DialTimeout("tcp", at.String(), 100*time.Millisecond); err == nil {
					conn.Close()
					t.Errorf("%s answers %s", at, when)
				}
				return nil
			})
		}
		var card *net.Interface
		old.must(func() (err error) { card, err = net.InterfaceByName("eth0"); return err })

		serve(time.Hour)
		sendTo(net.HardwareAddr{2, 0, 0, 0, 0xde, 0xad})
		silent("to frames that the switch floods, because the new holder is dead")
		sendTo(card.HardwareAddr)
		c.keptConn(at).Close()
		serve(0)
		silent("after the handover")
		c.client.ip(fmt.Sprintf("neigh del %s dev eth0\n", addr))
	}
}

// One connection is in its handshake when the new holder asks, and another begins afterwards at the old holder.
// The new holder's table has another task, as with prefer: local.
func testConnectionsDuringMove(t *testing.T, c *cluster) {
	old, next, four := c.nodes[0], c.nodes[2], netip.MustParseAddr("172.31.77.56")
	for _, addr := range []netip.Addr{four, outer6(four)} {
		at := netip.AddrPortFrom(addr, publishedPort)
		await := func(length time.Duration) {
			t.Helper()
			if err := next.dp.AwaitFlows(addr, length); err != nil {
				t.Fatal(err)
			}
		}
		c.apply(c.backends(2)...)
		release := c.hold(old, addr)
		c.client.nft(`table inet slow { chain out { type filter hook output priority 0; tcp flags == ack drop; }; }`)
		opening, err := c.client.dial(at)
		if err != nil {
			t.Fatal(err)
		}
		defer opening.Close()
		c.takeOver(next, addr)
		await(time.Hour)
		c.client.nft("delete table inet slow")
		late := c.keptConn(at)
		c.apply(append(draining(c.backends(2)), c.backends(1)...)...)
		release()
		release = c.hold(next, addr)

		if answer, err := ask(opening, "who"); err != nil || !strings.HasPrefix(answer, "web2 ") {
			t.Errorf("the connection to %s that was in its handshake: %q, %v", at, answer, err)
		}
		if name, _, err := c.client.who(at); err != nil || name != "web1" {
			t.Errorf("a new connection to %s: %q, %v", at, name, err)
		}
		_, before := next.waits()
		fmt.Fprintln(late, "who")
		c.await(func() bool { _, packets := next.waits(); return packets > before }, "no packet to %s waits for its flow", at)
		c.takeOver(next, addr)
		late.SetDeadline(time.Now().Add(patience))
		if answer, err := bufio.NewReader(late).ReadString('\n'); err != nil || !strings.HasPrefix(answer, "web2 ") {
			t.Errorf("the late connection to %s: %q, %v", at, answer, err)
		}
		await(0)
		release()
	}
	c.apply(c.backends(1, 2, 3)...)
}

// The answers of the nodes arrive in any order. One has a dead connection with the ports of a live one.
func testStaleFlow(t *testing.T, c *cluster) {
	holder, addr := c.nodes[0], netip.MustParseAddr("172.31.77.52")
	defer c.hold(holder, addr)()
	c.apply(c.backends(2)...)
	conn := c.keptConn(netip.AddrPortFrom(addr, publishedPort))
	defer conn.Close()
	c.apply(c.backends(1, 2, 3)...)
	dead := api.OpenFlow{
		Protocol: api.TCP, Client: netip.MustParseAddrPort(conn.LocalAddr().String()), Port: publishedPort, Task: c.backends(3)[0].Addr, Idle: time.Hour,
	}
	if err := holder.dp.AdoptFlows(addr, []api.OpenFlow{dead}); err != nil {
		t.Fatal(err)
	}
	if _, err := ask(conn, "who"); err != nil {
		t.Errorf("the live connection: %v", err)
	}
}

// The task's node still has the session of a client that a rule has shut out. A move must not let that client in again.
func testMoveKeepsRules(t *testing.T, c *cluster) {
	old, next, four := c.nodes[0], c.nodes[2], netip.MustParseAddr("172.31.77.53")
	for reason, forbid := range map[api.NetRule]func(*node, *api.NetworkPlan){
		api.RuleAllow: guardPorts("198.51.100.0/24", api.Rate{}),
		api.RuleBlock: func(_ *node, p *api.NetworkPlan) {
			p.Rules.Blocked = []netip.Prefix{single(clientAddr), single(outer6(clientAddr))}
		},
	} {
		for _, addr := range []netip.Addr{four, outer6(four)} {
			c.apply(c.backends(2)...)
			release := c.hold(old, addr)
			datagrams, err := c.client.datagrams(netip.AddrPortFrom(addr, publishedPort))
			if err != nil {
				t.Fatal(err)
			}
			defer datagrams.Close()
			if _, _, err := exchange(datagrams, 100); err != nil {
				t.Fatalf("datagram to %s: %v", addr, err)
			}
			c.applyRuled(forbid)
			release()
			c.takeOver(next, addr)
			release = c.hold(next, addr)
			next.dropsOne(string(reason), func() { datagrams.Write([]byte("hello")) })
			release()
		}
	}
	c.apply(c.backends(1, 2, 3)...)
}

// applyFloating gives every node a plan with floating addresses.
func (c *cluster) applyFloating(addrs []netip.Addr, backends ...api.Backend) {
	c.t.Helper()
	for _, n := range c.nodes {
		plan := c.plan(n, backends...)
		plan.Floating = addrs
		n.apply(plan)
	}
}

// The task's own node balances the call, wherever the address is. A move leaves the connection its long timeout.
func testTaskCallsFloatingAddress(t *testing.T, c *cluster) {
	own, four := c.caller.node, netip.MustParseAddr("172.31.77.54")
	both := []netip.Addr{four, outer6(four)}
	for addr, seen := range map[netip.Addr]netip.Addr{four: c.caller.addr, outer6(four): inner6(c.caller.addr)} {
		at := netip.AddrPortFrom(addr, publishedPort)
		release := c.hold(c.nodes[1], addr)
		for i, w := range c.web {
			c.applyFloating(both, c.backends(i+1)...)
			c.caller.asks(at, w.name, seen)
		}
		conn, err := c.caller.dial(at)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := ask(conn, "who"); err != nil {
			t.Fatal(err)
		}
		release()
		for _, n := range c.nodes {
			if _, err := n.dp.FollowHolder(addr, c.nodes[2].addr); err != nil {
				t.Fatal(err)
			}
		}
		client := netip.MustParseAddrPort(conn.LocalAddr().String())
		if !own.dp.HasLongTimeout(client, at) {
			t.Errorf("after a move, the connection from %s to %s would be forgotten within seconds", client, at)
		}
		c.applyFloating(both, append(draining(c.backends(3)), c.backends(1)...)...)
		if answer, err := ask(conn, "who"); err != nil || !strings.HasPrefix(answer, "web3 ") {
			t.Errorf("the connection to %s after a move: %q, %v", at, answer, err)
		}
		trace := func() *api.NetTrace {
			var got *api.NetTrace
			own.must(func() (err error) {
				got, err = own.dp.Trace(api.NetTraceRequest{Client: client, Addr: addr, Port: publishedPort, Protocol: api.TCP})
				return err
			})
			return got
		}
		if got := trace(); got.Verdict != "forwarded-tunnel" || !got.Remembered {
			t.Errorf("trace to %s: %+v", at, got)
		}
		c.applyFloating(nil, append(draining(c.backends(3)), c.backends(1)...)...)
		if got := trace(); got.Verdict != "passed-outside" {
			t.Errorf("trace to the removed address %s: %+v", at, got)
		}
	}
	c.apply(c.backends(1, 2, 3)...)
}

// A connection that is masqueraded already stays with netfilter.
func testMasqueradedCallGoesOn(t *testing.T, c *cluster) {
	own, addr := c.caller.node, netip.MustParseAddr("172.31.77.55")
	at := netip.AddrPortFrom(addr, publishedPort)
	defer c.hold(c.nodes[1], addr)()
	own.must(func() error { return writeSysctl("ipv4/conf/orc-caller/forwarding", "1") })
	defer own.must(func() error { return writeSysctl("ipv4/conf/orc-caller/forwarding", "0") })
	own.nft(`table ip outside { chain post { type nat hook postrouting priority 100; oif eth0 masquerade; }; }`)
	defer own.nft("delete table ip outside")
	c.apply(c.backends(2)...)
	conn, err := c.caller.dial(at)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c.applyFloating([]netip.Addr{addr}, c.backends(2)...)
	if answer, err := ask(conn, "who"); err != nil || !strings.HasPrefix(answer, "web2 "+own.addr.String()) {
		t.Errorf("the masqueraded connection: %q, %v", answer, err)
	}
	c.caller.asks(at, "web2", c.caller.addr)
	c.apply(c.backends(1, 2, 3)...)
}

// hold gives an address to a node, and makes the client look for it again.
func (c *cluster) hold(n *node, addr netip.Addr) (release func()) {
	flags := ""
	if addr.Is6() {
		flags = "nodad preferred_lft 0"
	}
	n.ip(fmt.Sprintf("addr add %s/%d dev eth0 %s\n", addr, addr.BitLen(), flags))
	c.client.ip(fmt.Sprintf("neigh flush to %s\n", addr))
	return func() { n.ip(fmt.Sprintf("addr del %s/%d dev eth0\n", addr, addr.BitLen())) }
}

// keptConn opens a connection. The task's end is in kept, under the client's address.
func (c *cluster) keptConn(at netip.AddrPort) net.Conn {
	c.t.Helper()
	conn, err := c.client.dial(at)
	if err == nil {
		c.t.Cleanup(func() { conn.Close() })
		_, err = ask(conn, "keep "+conn.LocalAddr().String())
	}
	if err != nil {
		c.t.Fatalf("connect to %s: %v", at, err)
	}
	return conn
}

func (c *cluster) takeOver(holder *node, addr netip.Addr) {
	c.t.Helper()
	var all []api.OpenFlow
	for _, n := range c.nodes[1:] {
		open, err := n.dp.FollowHolder(addr, holder.addr)
		if err != nil {
			c.t.Fatal(err)
		}
		all = append(all, open...)
	}
	if err := holder.dp.AdoptFlows(addr, all); err != nil {
		c.t.Fatal(err)
	}
}
