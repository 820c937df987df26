package dataplane_test

import (
	"net/netip"
	"testing"
)

// closed is a firewall that lets nothing in but replies, and ICMPv6 (58), which finds neighbours.
const closed = `table inet closed {
	chain input { type filter hook input priority 0; policy drop; iif lo accept; meta l4proto 58 accept; ct state established,related accept; }
	chain forward { type filter hook forward priority 0; policy drop; }
}`

// The programs take the cluster's traffic before the node's firewall, and send it after that. So users
// need not open published ports and VXLAN there.
func testClosedFirewall(_ *testing.T, c *cluster) {
	for _, n := range c.nodes {
		n.nft(closed)
		defer n.nft("delete table inet closed")
	}
	defer func() { c.dsr = false }()
	for number, web := range c.web[:2] { // on the entry node, and on another one
		c.dsr = number == 1
		c.apply(c.backends(number + 1)...)
		c.wantAnswers(web)
	}
	c.nodes[0].wantProbe(c.nodes[1], 1500)
	c.nodes[0].wantProbeDSR(c.nodes[1], c.nodes[2], c.nodes[2].addr)
}

// wantAnswers checks that the only backend answers all kinds of callers through the first node.
func (c *cluster) wantAnswers(backend *task) {
	c.t.Helper()
	entry := c.nodes[0]
	for _, call := range []struct {
		from *space
		to   netip.AddrPort
	}{
		{c.client, entry.published()}, {c.client, entry.published6()},
		{entry.space, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), publishedPort)},
		{c.caller.space, entry.published()}, {c.caller.space, virtual(appPort)}, {c.caller.space, backend.app()},
	} {
		if name, _, err := call.from.who(call.to); err != nil || name != backend.name {
			c.t.Errorf("%s calls %s: answer from %q, %v, want %s", call.from.name, call.to, name, err, backend.name)
		}
	}
	u, err := c.client.datagrams(entry.published())
	if err != nil {
		c.t.Fatal(err)
	}
	defer u.Close()
	for _, length := range []int{64, 4000} { // the second one in fragments
		if name, _, err := exchange(u, length); err != nil || name != backend.name {
			c.t.Errorf("%d bytes by udp: answer from %q, %v, want %s", length, name, err, backend.name)
		}
	}
}
