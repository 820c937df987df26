package dataplane_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// applyRuled gives every node the plan with web2 as the backend, changed by edit, and ends the forbidden flows.
func (c *cluster) applyRuled(edit func(*node, *api.NetworkPlan)) {
	c.t.Helper()
	for _, n := range c.nodes {
		plan := c.plan(n, c.backends(2)...)
		edit(n, &plan)
		n.apply(plan)
		n.sweep()
	}
}

func guardPorts(allow api.Sources, limit api.Rate) func(*node, *api.NetworkPlan) {
	return func(_ *node, p *api.NetworkPlan) {
		for i := range 2 {
			p.Frontends[i].Allow, p.Frontends[i].Limit = allow, limit
		}
	}
}

func single(addr netip.Addr) netip.Prefix { return netip.PrefixFrom(addr, addr.BitLen()) }

// wantSilence checks that a node drops a client's connection and datagram for a reason, without an answer.
func (c *cluster) wantSilence(n *node, to netip.AddrPort, reason api.NetRule) {
	c.t.Helper()
	dropped := func() uint64 { return n.drops(string(reason)) }
	c.unanswered(c.client, netip.AddrPort{}, to, dropped)
	before := dropped()
	for range 5 { // a datagram may have the port of an earlier flow
		if err := c.client.sendUDP(to, []byte("hello")); err != nil {
			c.t.Fatal(err)
		}
		if dropped() != before {
			return
		}
	}
	c.await(func() bool { return dropped() != before }, "datagrams to %s were not dropped as %s", to, reason)
}

func (s *space) mustDial(to netip.AddrPort, line string) net.Conn {
	s.t.Helper()
	conn, err := s.dial(to)
	if err != nil {
		s.t.Fatalf("to %s: %v", to, err)
	}
	s.t.Cleanup(func() { conn.Close() })
	if _, err := ask(conn, line); err != nil {
		s.t.Fatalf("to %s: %v", to, err)
	}
	return conn
}

// wantReset checks that a connection ends, after a write if one is given.
func wantReset(t *testing.T, what string, conn net.Conn, write string) {
	t.Helper()
	conn.SetDeadline(time.Now().Add(patience))
	_, err := conn.Write([]byte(write))
	if err == nil {
		_, err = conn.Read(make([]byte, 100))
	}
	if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		t.Errorf("%s: %v, want a reset", what, err)
	}
}

// testClientRules has the same steps for allow and for a block. Both families, through the backend's node and another.
func testClientRules(t *testing.T, c *cluster) {
	own := []netip.Prefix{single(clientAddr), netip.PrefixFrom(outer6(clientAddr), 120).Masked()}
	second := netip.MustParseAddr("172.31.77.222")
	c.nodes[0].ip(fmt.Sprintf("addr add %s/%d dev eth0", second, underlay.Bits()))
	defer c.nodes[0].ip(fmt.Sprintf("addr del %s/%d dev eth0", second, underlay.Bits()))
	for reason, forbid := range map[api.NetRule]func(*node, *api.NetworkPlan){
		api.RuleAllow: guardPorts("198.51.100.0/24,2001:db8:99::/48", api.Rate{}),
		api.RuleBlock: func(_ *node, p *api.NetworkPlan) { p.Rules.Blocked = own },
	} {
		c.applyRuled(guardPorts(api.SourcesOf(own), api.Rate{}))
		open := make(map[string]net.Conn)
		ingress := map[netip.Addr]*node{}
		for _, n := range c.nodes[:2] {
			ingress[n.addr], ingress[outer6(n.addr)] = n, n
		}
		for addr := range ingress {
			name := fmt.Sprint(t.Name(), reason, addr)
			open[name] = c.client.mustDial(netip.AddrPortFrom(addr, publishedPort), "keep "+name)
		}
		local := c.nodes[0].mustDial(c.nodes[0].published(), "who")
		inside := c.caller.mustDial(virtual(appPort), "who")
		toSecond := c.nodes[0].mustDial(netip.AddrPortFrom(second, publishedPort), "who") // from the first address

		c.applyRuled(forbid)
		for name, conn := range open {
			wantReset(t, "the client of "+name, conn, "")
			server, _ := kept.LoadAndDelete(name)
			for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
				if _, err := server.(net.Conn).Write([]byte("news\n")); err != nil {
					break
				} else if time.Now().After(deadline) {
					t.Fatalf("the server of %s can still write", name)
				}
			}
		}
		for addr, n := range ingress {
			c.wantSilence(n, netip.AddrPortFrom(addr, publishedPort), reason)
		}
		for _, conn := range []net.Conn{local, inside, toSecond} {
			if _, err := ask(conn, "who"); err != nil {
				t.Errorf("%s: the connection from %s has ended: %v", reason, conn.LocalAddr(), err)
			}
		}
		c.nodes[0].mustDial(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), publishedPort), "who")
		if _, err := c.client.dial(netip.AddrPortFrom(c.nodes[0].addr, 22)); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s: the node's own port: %v, want the kernel's refusal", reason, err)
		}
		if reason == api.RuleAllow {
			c.caller.refused(c.nodes[1].published(), syscall.ECONNREFUSED)
		}
	}
	c.apply(c.backends(2)...)
	c.client.mustDial(c.nodes[0].published(), "who")
}

// A node that was away gets another list of the largest size in one plan.
func testAllBlocksReplaced(_ *testing.T, c *cluster) {
	n := c.nodes[0]
	for _, addr := range []netip.Addr{netip.MustParseAddr("100.64.0.0"), netip.MustParseAddr("100.96.0.0")} {
		plan := c.plan(n, c.backends(2)...)
		for range 100_000 {
			addr = addr.Next()
			plan.Rules.Blocked = append(plan.Rules.Blocked, single(addr))
		}
		n.apply(plan)
	}
	c.apply(c.backends(2)...)
}

func testLimit(t *testing.T, c *cluster) {
	limit := api.Rate{Count: 3, Per: time.Hour}
	if c.dsr { // another rate has other shares
		limit.Per *= 2
	}
	c.applyRuled(guardPorts("", limit))
	for _, n := range c.nodes[:2] { // each node counts by itself
		for _, addr := range []netip.Addr{n.addr, outer6(n.addr)} {
			to := netip.AddrPortFrom(addr, publishedPort)
			var open []net.Conn
			for range limit.Count {
				open = append(open, c.client.mustDial(to, "who"))
				u, err := c.client.datagrams(to)
				if err != nil {
					t.Fatal(err)
				}
				defer u.Close()
				if _, _, err := exchange(u, 100); err != nil {
					t.Fatalf("datagram to %s: %v", to, err)
				}
			}
			c.wantSilence(n, to, api.RuleLimit)
			for _, conn := range open {
				if _, err := ask(conn, "who"); err != nil {
					t.Errorf("an open connection to %s: %v", to, err)
				}
			}
		}
	}
	c.applyRuled(func(n *node, p *api.NetworkPlan) {
		guardPorts("", limit)(n, p)
		p.Rules.Trusted = []netip.Prefix{single(clientAddr)}
	})
	c.client.mustDial(c.nodes[0].published(), "who")
	c.apply(c.backends(2)...)
}

func tcpPort(port uint16) []api.PortRange {
	return []api.PortRange{{First: port, Last: port, Protocol: api.TCP}}
}

// withReach gives tasks a reach with these ranges.
func withReach(ranges map[netip.Prefix][]api.PortRange, tasks ...*task) func(*node, *api.NetworkPlan) {
	return func(n *node, p *api.NetworkPlan) {
		for _, k := range tasks {
			if k.node == n {
				p.Rules.Reaches = append(p.Rules.Reaches, &api.PlanReach{ID: api.ServiceID(k.name), Service: k.name, Tasks: []netip.Addr{k.addr}, Ranges: ranges})
			}
		}
	}
}

func testReach(t *testing.T, c *cluster) {
	n, server := c.nodes[0], c.web[1]
	everywhere := []netip.AddrPort{virtual(appPort), server.app(), c.web[0].app(), netip.AddrPortFrom(inner6(server.addr), appPort), c.nodes[2].published()}
	listed := map[netip.Prefix][]api.PortRange{
		single(virtualIP): tcpPort(appPort), single(server.addr): tcpPort(appPort), single(c.web[0].addr): tcpPort(appPort), underlay: tcpPort(publishedPort),
	}
	// The servers may call nothing, and still reply.
	ruled := func(ranges map[netip.Prefix][]api.PortRange) func(*node, *api.NetworkPlan) {
		return func(n *node, p *api.NetworkPlan) {
			withReach(ranges, c.caller)(n, p)
			withReach(nil, c.web...)(n, p)
		}
	}
	c.applyRuled(ruled(listed))
	var open []net.Conn
	for _, to := range everywhere {
		open = append(open, c.caller.mustDial(to, "who"))
	}
	c.client.mustDial(n.published(), "who")
	n.mustDial(c.web[0].app(), "who")
	c.caller.refused(netip.MustParseAddrPort("169.254.20.53:53"), syscall.ECONNREFUSED) // by the node, which has no name server
	if _, err := n.dp.TakeCalls(); err != nil {
		t.Fatal(err)
	}

	c.applyRuled(ruled(nil))
	for _, conn := range open {
		wantReset(t, "the open connection to "+conn.RemoteAddr().String(), conn, "who\n")
	}
	for _, to := range append(everywhere, netip.AddrPortFrom(clientAddr, 9), netip.AddrPortFrom(n.addr, 22)) {
		c.caller.refused(to, syscall.ECONNREFUSED)
	}
	u, err := c.caller.datagrams(server.app())
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	u.SetDeadline(time.Now().Add(patience))
	u.Write([]byte("hello"))
	if _, err := u.Read(make([]byte, 100)); !errors.Is(err, syscall.EHOSTUNREACH) {
		t.Errorf("a refused datagram: %v", err)
	}
	calls, err := n.dp.TakeCalls()
	if want := (api.SeenCall{From: c.caller.addr, To: clientAddr, Ports: tcpPort(9)[0], Refused: api.RuleReach}); err != nil || calls[want].Count != 1 {
		t.Errorf("calls: %v, %v; want one %v", calls, err, want)
	}

	c.applyRuled(withReach(nil, c.web...))
	for _, k := range c.web[:2] { // on the caller's node, and on another
		u, err := c.caller.datagrams(k.app())
		if err != nil {
			t.Fatal(err)
		}
		defer u.Close()
		for _, length := range []int{100, 4000} {
			if _, _, err := exchange(u, length); err != nil {
				t.Errorf("the reply of %s to a datagram: %v", k.name, err)
			}
		}
		if err := c.caller.ping(k.addr); err != nil {
			t.Errorf("the reply of %s to a ping: %v", k.name, err)
		}
	}
	c.apply(c.backends(2)...)
}

// The addresses of a name stay allowed without the daemon and after its restart, and end with the name's rule.
func testReachByName(t *testing.T, c *cluster) {
	n, to := c.nodes[0], c.nodes[1].published()
	reach := func(learn bool, names ...api.Target) {
		c.applyRuled(func(on *node, p *api.NetworkPlan) {
			if withReach(nil, c.caller)(on, p); on == n {
				p.Rules.Reaches[0].Learn, p.Rules.Reaches[0].Names = learn, names
			}
		})
	}
	// The log has the maps by their pins, as in the name server's process.
	var keeper struct{ *dataplane.CallLog }
	replaceLog := func(memory dataplane.CallMemory) {
		keeper.CallLog = new(dataplane.CallLog)
		keeper.Import(memory)
		n.must(func() error { return keeper.Open(n.dp.CallPins()) })
		n.must(func() error { return keeper.SetReaches(memory.Reaches) })
	}
	n.must(n.dp.Close)
	n.reopen(dataplane.Config{Port: n.port, MaxFlows: 16384, MaxSessions: 16384, Calls: &keeper}, false)
	replaceLog(dataplane.CallMemory{})
	reach(true)
	n.dp.TakeCalls()
	c.caller.mustDial(to, "who") // by its address: a later lookup does not explain it
	lookup := api.SeenCall{From: c.caller.addr, Name: "api.example.com", Ports: api.PortRange{Protocol: api.Lookup}}
	if err := keeper.NoteLookup(lookup, []netip.Addr{to.Addr()}); err != nil {
		t.Fatal(err)
	}
	replaceLog(keeper.Export())
	conn := c.caller.mustDial(to, "who")
	calls, err := n.dp.TakeCalls()
	want := map[api.SeenCall]api.Refusals{
		lookup: {Count: 1, Client: c.caller.addr},
		{From: c.caller.addr, To: to.Addr(), Ports: tcpPort(publishedPort)[0]}:                    {Client: c.caller.addr},
		{From: c.caller.addr, To: to.Addr(), Name: lookup.Name, Ports: tcpPort(publishedPort)[0]}: {Client: c.caller.addr},
	}
	if diff := cmp.Diff(want, calls, cmpopts.EquateComparable(netip.Addr{})); err != nil || diff != "" {
		t.Errorf("learned calls: %v\n%s", err, diff)
	}

	name := api.Target{Host: "*.example.com", Ports: tcpPort(publishedPort)[0]}
	reach(false, name)
	if _, err := ask(conn, "who"); err != nil {
		t.Errorf("the connection from the time of learning: %v", err)
	}
	n.must(n.dp.Close)
	c.caller.mustDial(to, "who")
	c.caller.refused(c.nodes[2].published(), syscall.ECONNREFUSED)
	keeper.CallLog = new(dataplane.CallLog)                           // it fails without maps, and stricter rules must still apply
	n.reopen(dataplane.Config{MaxFlows: 8192, Calls: &keeper}, false) // other sizes, so maps are copied as in an upgrade
	c.caller.refused(c.nodes[2].published(), syscall.ECONNREFUSED)
	reach(false, name)
	c.caller.mustDial(to, "who")
	reach(false)
	c.caller.refused(to, syscall.ECONNREFUSED)
	n.must(n.dp.Close)
	n.open()
	c.apply(c.backends(2)...)
}

// Only a list's content changes. That ends the connections that it forbids, of clients and of tasks, and no others.
func testListEndsConnections(t *testing.T, c *cluster) {
	n := c.nodes[0]
	setLists := func(clients, servers []netip.Prefix) {
		c.applyRuled(func(on *node, p *api.NetworkPlan) {
			guardPorts(api.SourcesOf([]netip.Prefix{pool}).WithLists("clients"), api.Rate{})(on, p)
			p.Rules.Lists = map[api.ListName][]netip.Prefix{"clients": clients, "servers": servers}
			if withReach(nil, c.caller)(on, p); on == c.caller.node {
				p.Rules.Reaches[0].Lists = map[api.ListName][]api.PortRange{"servers": tcpPort(publishedPort)}
			}
		})
	}
	setLists([]netip.Prefix{single(clientAddr), single(outer6(clientAddr))}, []netip.Prefix{underlay})
	kept := []net.Conn{c.client.mustDial(n.published(), "who"), c.caller.mustDial(c.nodes[1].published(), "who")}
	client, call := c.client.mustDial(netip.AddrPortFrom(outer6(n.addr), publishedPort), "who"), c.caller.mustDial(c.nodes[2].published(), "who")

	setLists([]netip.Prefix{underlay}, []netip.Prefix{single(c.nodes[1].addr)})
	wantReset(t, "the client that has left the list", client, "")
	wantReset(t, "the call of a server that has left the list", call, "who\n")
	for _, conn := range kept {
		if _, err := ask(conn, "who"); err != nil {
			t.Errorf("the connection from %s to %s has ended: %v", conn.LocalAddr(), conn.RemoteAddr(), err)
		}
	}
	setLists(nil, nil)
	c.wantSilence(n, n.published(), api.RuleAllow)
	c.apply(c.backends(2)...)
}

// A task that has lost its endpoint does not become free.
func testSealed(t *testing.T, c *cluster) {
	n := c.nodes[0]
	plan := c.plan(n, c.backends(2)...)
	plan.Endpoints, plan.Rules.Sealed = plan.Endpoints[:len(c.web)], []int{c.caller.ifindex}
	n.apply(plan)
	c.unanswered(c.caller.space, netip.AddrPort{}, netip.AddrPortFrom(n.addr, 22), func() uint64 { return n.drops("spoofed") })
	c.apply(c.backends(2)...)
}
