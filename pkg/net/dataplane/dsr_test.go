package dataplane_test

import (
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// withDSR runs a test with direct server return on the published ports.
func withDSR(test func(*testing.T, *cluster)) func(*testing.T, *cluster) {
	return func(t *testing.T, c *cluster) {
		c.dsr = true
		defer func() { c.dsr = false }()
		test(t, c)
	}
}

// returns counts the replies to clients: those through the ingress node, and those sent
// directly.
func (c *cluster) returns() (tunnel, dsr uint64) {
	c.t.Helper()
	for _, n := range c.nodes {
		v := n.stats().Verdicts
		tunnel += v["forwarded-return"].Bytes
		dsr += v["sent-dsr"].Bytes
	}
	return tunnel, dsr
}

// wantWay checks that the replies to call take the expected path. The call is repeated a few
// times, because packets in flight and retransmissions may still take the old path.
func (c *cluster) wantWay(dsr bool, call func(), format string, args ...any) {
	c.t.Helper()
	var tunnel, direct uint64
	for range 5 {
		tunnelBefore, directBefore := c.returns()
		call()
		tunnel, direct = c.returns()
		tunnel, direct = tunnel-tunnelBefore, direct-directBefore
		if (tunnel == 0) == dsr && (direct == 0) != dsr {
			return
		}
	}
	c.t.Errorf("%s, dsr %v: %d bytes returned through the tunnel, %d directly", fmt.Sprintf(format, args...), dsr, tunnel, direct)
}

// A task on another node answers the client directly, over IPv4 and IPv6: all datagrams, and
// all packets of a connection except its end.
func testDSR(t *testing.T, c *cluster) {
	const bytes = 4 << 20
	for _, to := range []netip.AddrPort{c.nodes[0].published(), c.nodes[0].published6()} {
		for _, dsr := range []bool{true, false} {
			c.dsr = dsr
			c.apply(c.backends(2)...)
			c.dsr = false
			c.wantReturn(c.nodes[0], map[bool]api.Return{true: api.ReturnDSR, false: api.ReturnTunnel}[dsr])
			u, err := c.client.datagrams(to)
			if err != nil {
				t.Fatal(err)
			}
			c.wantWay(dsr, func() {
				if name, _, err := exchange(u, 1000); err != nil || name != "web2" {
					t.Errorf("%s: %q, %v", to, name, err)
				}
			}, "a datagram to %s", to)
			u.Close()
			before := [2]uint64{}
			before[0], before[1] = c.returns()
			if err := c.client.download(to, bytes); err != nil {
				t.Errorf("%s, dsr %v: %v; verdicts %v, %v", to, dsr, err, nonZero(c.nodes[0]), nonZero(c.nodes[1]))
			}
			if err := c.client.upload(to, bytes); err != nil {
				t.Errorf("%s, dsr %v: %v", to, dsr, err)
			}
			after := [2]uint64{}
			after[0], after[1] = c.returns()
			tunnel, direct := after[0]-before[0], after[1]-before[1]
			// The last packet may carry up to 64 KB of data, and may be sent again.
			if dsr && (tunnel+direct < bytes || tunnel == 0 || tunnel > bytes/8) || !dsr && (tunnel < bytes || direct != 0) {
				t.Errorf("%s, dsr %v: %d bytes returned through the tunnel, %d directly", to, dsr, tunnel, direct)
			}
		}
	}
}

// The ingress node does not see direct replies. It still learns that a connection ends,
// whether either side closes or resets it.
func testDSREnds(t *testing.T, c *cluster) {
	withDSR(func(*testing.T, *cluster) { c.apply(c.backends(2)...) })(t, c)
	n := c.nodes[0]
	for _, way := range []struct {
		name string
		end  func(c net.Conn) error
	}{
		{"the client ends it", func(c net.Conn) error { return c.Close() }},
		{"the client ends its half first", func(c net.Conn) error {
			if err := c.(*net.TCPConn).CloseWrite(); err != nil {
				return err
			}
			_, err := io.Copy(io.Discard, c)
			return err
		}},
		{"the task ends it", func(c net.Conn) error {
			if _, err := io.WriteString(c, "send 10\n"); err != nil {
				return err
			}
			if _, err := io.Copy(io.Discard, c); err != nil {
				return err
			}
			return c.Close()
		}},
		{"the task resets it", func(c net.Conn) error {
			// Closing with unread data in the socket sends a reset.
			if _, err := io.WriteString(c, "send 10\n"+string(make([]byte, 8192))); err != nil {
				return err
			}
			_, _ = io.Copy(io.Discard, c)
			return nil
		}},
	} {
		for _, to := range []netip.AddrPort{n.published(), n.published6()} {
			conn, err := c.client.dial(to)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			client := conn.LocalAddr().(*net.TCPAddr).AddrPort()
			if answer, err := ask(conn, "echo hello"); err != nil || answer != "hello" {
				t.Fatalf("%q, %v", answer, err)
			}
			if !c.remembers(n, client) {
				t.Errorf("%s, %s: the open flow is not remembered", way.name, to)
			}
			if err := way.end(conn); err != nil {
				t.Errorf("%s, %s: %v", way.name, to, err)
			}
			c.await(func() bool { return !c.remembers(n, client) }, "%s, %s: its flow is remembered as if it were open", way.name, to)
		}
	}
}

// allFlows is a limit that cuts nothing off. An earlier test may have opened thousands of flows in the same second.
const allFlows = math.MaxInt

// remembers reports whether a node knows the TCP connection as open.
func (c *cluster) remembers(n *node, client netip.AddrPort) bool {
	c.t.Helper()
	return len(c.openFlows(n, client)) > 0
}

// openFlows leaves out UDP: earlier tests have left such flows, from any port.
func (c *cluster) openFlows(n *node, client netip.AddrPort) []api.NetFlow {
	c.t.Helper()
	list, err := n.dp.Flows(api.NetFlowsRequest{Client: client.Addr().Unmap(), Limit: allFlows})
	if err != nil {
		c.t.Fatal(err)
	}
	return slices.DeleteFunc(list.Flows, func(f api.NetFlow) bool {
		return f.Protocol != api.TCP || f.Client.Port() != client.Port() || f.State == "closed"
	})
}

func (c *cluster) await(done func() bool, format string, args ...any) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Errorf(format, args...)
			return
		}
	}
}

// When the setting changes, in either direction, open flows follow the newest plan, and none
// is lost. A node's own plan decides for the clients that enter there.
func testDSRChange(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	for _, to := range []netip.AddrPort{c.nodes[0].published(), c.nodes[0].published6()} {
		conn, err := c.client.dial(to)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		u, err := c.client.datagrams(to)
		if err != nil {
			t.Fatal(err)
		}
		defer u.Close()
		for i, dsr := range []bool{false, true, false, true} {
			plan := c.plan(c.nodes[0], c.backends(2)...)
			for i := range plan.Frontends {
				plan.Frontends[i].DSR = dsr && !plan.Frontends[i].Virtual()
			}
			c.nodes[0].apply(plan)
			c.wantWay(dsr, func() {
				if answer, err := ask(conn, "echo hello"); err != nil || answer != "hello" {
					t.Errorf("%s, change %d: %q, %v", to, i, answer, err)
				}
				if name, _, err := exchange(u, 100); err != nil || name != "web2" {
					t.Errorf("%s, change %d: %q, %v", to, i, name, err)
				}
			}, "%s, change %d", to, i)
		}
	}
	c.apply(c.backends(2)...)
}

// If the backend's node has no route to the client, replies go through the ingress node, which
// has one.
func testDSRNoWay(t *testing.T, c *cluster) {
	far, addrs := c.behindRouter(1500)
	defer func() { run(t, "ip", "-n", c.client.name, "link", "del", "far") }()
	withDSR(func(*testing.T, *cluster) { c.apply(c.backends(2)...) })(t, c)
	for _, gone := range []bool{false, true} {
		if gone {
			c.nodes[1].ip("route del 172.31.78.0/30\nroute del 2001:db8:78::/64\n")
		}
		for _, to := range []netip.AddrPort{c.nodes[0].published(), c.nodes[0].published6()} {
			conn, err := far.dial(to) // its FIN would take the tunnel
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			c.wantWay(!gone, func() {
				name, client, err := whoOn(conn)
				if err != nil || name != "web2" || !strings.Contains(client, addrs[to.Addr().Is6()].String()) {
					t.Errorf("%s, no route %v: %q for %s: %v; verdicts %v, %v", to, gone, name, client, err, nonZero(c.nodes[0]), nonZero(c.nodes[1]))
				}
			}, "%s, no route %v", to, gone)
		}
	}
	for i, n := range c.nodes {
		if i != 1 {
			n.ip("route del 172.31.78.0/30\nroute del 2001:db8:78::/64\n")
		}
	}
	c.apply(c.backends(2)...)
}

// wantReturn checks the return path in the lists and in a trace.
func (c *cluster) wantReturn(n *node, want api.Return) {
	c.t.Helper()
	list, err := n.dp.Frontends()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, f := range list {
		if key := f.Key(); !key.Virtual() && f.Return != want {
			c.t.Errorf("%s lists %+v, want return %s", n.name, f, want)
		}
	}
	trace := n.trace(netip.AddrPortFrom(clientAddr, 40000), netip.Addr{}, publishedPort)
	if strings.Contains(trace.Return, "straight to the client") != (want == api.ReturnDSR) {
		c.t.Errorf("%s traces %+v, want return %s", n.name, trace, want)
	}
}
