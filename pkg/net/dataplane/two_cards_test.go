package dataplane_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/pkg/api"
)

// A node has two cards in the subnet of the nodes, as a machine with a cable and wireless. Linux
// answers ARP requests for all its addresses on both, so packets to the node arrive on either, and
// by its routes they can leave on either.
func testTwoCardsInOneSubnet(t *testing.T, c *cluster) {
	a, b := c.nodes[0], c.nodes[1]
	defer b.addSecondCard()()
	at := netip.MustParseAddrPort("172.31.77.22:8080")
	b.ip(fmt.Sprintf("addr add %s/24 dev eth1\nlink set eth1 up\n", at.Addr()))
	second := api.Entrance{IfIndex: c.index(b.space, "eth1"), Nodes: true}
	b.setEntrances(second)
	defer b.setEntrances()
	c.apply(c.backends(2)...)
	defer b.ip(fmt.Sprintf("route del %s\n", a.addr))
	defer a.ip(fmt.Sprintf("neigh del %s dev eth0\n", b.addr))
	for _, in := range []string{"eth0", "eth1"} {
		a.ip(fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud permanent\n", b.addr, b.mac(in)))
		for _, out := range []string{"eth0", "eth1"} {
			b.ip(fmt.Sprintf("route replace %s dev %s src %s\n", a.addr, out, b.addr))
			c.await(func() bool { // the nodes cache routes for about a second
				received, sent := b.link(in).Statistics.RxPackets, b.link(out).Statistics.TxPackets
				name, client, err := c.client.who(a.published())
				return err == nil && name == "web2" && client.Addr() == clientAddr &&
					b.link(in).Statistics.RxPackets > received && b.link(out).Statistics.TxPackets > sent
			}, "no answer in by %s and out by %s", in, out)
			a.wantProbe(b, 1500)
		}
	}

	// Clients need an entrance of their own.
	c.client.ip(fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud permanent\n", at.Addr(), b.mac("eth1")))
	defer c.client.ip(fmt.Sprintf("neigh del %s dev eth0\n", at.Addr()))
	c.client.refusedBy(at)
	second.Clients = true
	b.setEntrances(second)
	if name, _, err := c.client.who(at); err != nil || name != "web2" {
		t.Errorf("a client at the second card: %q, %v; verdicts %v", name, err, nonZero(b))
	}
}

// addSecondCard connects a node's eth1 to the switch.
//
// remove also makes the other hosts forget the card, which they may have learned for the node's first address.
// Such an entry would outlast many tests: the switch floods its frames, published ports answer them, and TCP
// confirms the entry. Only the node's own programs would be out of reach, for up to a minute.
func (n *node) addSecondCard() (remove func()) {
	sw := &space{fabric: n.fabric, name: n.prefix + "-sw"}
	sw.ip(fmt.Sprintf("link add second type veth peer name eth1 netns %s\nlink set second master br0 up\n", n.name))
	return func() {
		sw.ip("link del second\n")
		forget := fmt.Sprintf("neigh flush to %s nud all\n", n.addr)
		n.client.ip(forget)
		for _, other := range n.nodes {
			other.ip(forget)
		}
	}
}

// Later tests reach a node's own programs, even if other hosts had learned its second card.
func testSecondCardIsForgotten(t *testing.T, c *cluster) {
	n := c.nodes[1]
	remove := n.addSecondCard()
	hosts := []*space{c.client, c.nodes[2].space}
	for _, s := range hosts {
		s.ip(fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud permanent\n", n.addr, n.mac("eth1")))
	}
	remove()
	for _, s := range hosts {
		conn, err := s.dial(n.listenTCP(n.addr))
		if err != nil {
			t.Fatalf("from %s: %v", s.name, err)
		}
		reset(conn)
	}
}

// link returns a device of the namespace.
func (s *space) link(device string) (attrs *netlink.LinkAttrs) {
	s.t.Helper()
	s.must(func() error {
		dev, err := netlink.LinkByName(device)
		if err == nil {
			attrs = dev.Attrs()
		}
		return err
	})
	return attrs
}

func (s *space) mac(device string) string { return s.link(device).HardwareAddr.String() }
