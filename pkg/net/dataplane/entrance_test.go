package dataplane_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

var (
	sideNode, sideClient   = netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("203.0.113.100")
	sideNode6, sideClient6 = netip.MustParseAddr("2001:db8:3::1"), netip.MustParseAddr("2001:db8:3::100")
)

// sideMTU is less than the tasks' MTU, so replies can be too long for this device.
const sideMTU = 1300

// beside adds a client on a network that only this node has, at its device side0.
func (n *node) beside() *space {
	n.t.Helper()
	s := n.space.space("beside")
	n.ip(fmt.Sprintf("link add side0 mtu %d type veth peer name eth0 mtu %d netns %s\n", sideMTU, sideMTU, s.name))
	n.addressBeside(s)
	return s
}

func (n *node) addressBeside(s *space) {
	n.t.Helper()
	for in, addrs := range map[*space][2]netip.Addr{n.space: {sideNode, sideNode6}, s: {sideClient, sideClient6}} {
		device := "eth0"
		if in == n.space {
			device = "side0"
		}
		in.ip(fmt.Sprintf("addr add %s/24 dev %s\naddr add %s/64 dev %[2]s nodad\nlink set %[2]s up\n", addrs[0], device, addrs[1]))
	}
}

func (n *node) setEntrances(entrances ...api.Entrance) {
	n.t.Helper()
	n.must(func() error { return n.dp.SetEntrances(entrances) })
}

// Clients can enter at any device of the node that is an entrance, over IPv4 and IPv6. They
// reach tasks on this node and on others, and the tasks see their addresses.
func testEntrances(t *testing.T, c *cluster) {
	n := c.nodes[0]
	client := n.beside()
	defer n.ip("link del side0\n")
	c.entersBeside(client, api.Entrance{IfIndex: c.index(n.space, "side0"), Clients: true})
}

// The same for a client of a VPN.
func testEntranceByVPN(t *testing.T, c *cluster) {
	n := c.nodes[0]
	client := n.space.space("beside")
	v := newVPN(t)
	v.join(n.space, "side0", sideMTU, sideNode, sideNode6)
	v.join(client, "eth0", sideMTU, sideClient, sideClient6)
	defer v.close()
	n.addressBeside(client)
	c.entersBeside(client, api.Entrance{IfIndex: c.index(n.space, "side0"), Clients: true, Bare: true})
}

// entersBeside calls published ports from a client at an entrance.
func (c *cluster) entersBeside(client *space, side api.Entrance) {
	t, n := c.t, c.nodes[0]
	t.Helper()
	at := netip.AddrPortFrom(sideNode, publishedPort)
	for i, w := range c.web[:2] { // on this node, and on another
		c.apply(c.backends(i + 1)...)
		client.refusedBy(at)
		n.setEntrances(side)
		for to, want := range map[netip.AddrPort]netip.Addr{at: sideClient, netip.AddrPortFrom(sideNode6, publishedPort): sideClient6} {
			name, seen, err := client.who(to)
			if err != nil || name != w.name || seen.Addr() != want {
				t.Errorf("%s: %q answers and sees %s: %v; verdicts %v", to, name, seen, err, nonZero(n))
			}
			if err := client.download(to, bulk(8)); err != nil {
				t.Errorf("%s: %v; verdicts %v", to, err, nonZero(n))
			}
			u, err := client.datagrams(to)
			if err != nil {
				t.Fatal(err)
			}
			for _, length := range []int{100, 1385, 4000} {
				if name, seen, err := exchange(u, length); err != nil || name != w.name || seen != want {
					t.Errorf("udp %s, %d bytes: %q answers and sees %s: %v; verdicts %v", to, length, name, seen, err, nonZero(n))
				}
			}
			u.Close()
		}
		if _, seen, err := c.client.who(n.published()); err != nil || seen.Addr() != clientAddr {
			t.Errorf("through the uplink: %s, %v", seen, err)
		}
		n.setEntrances()
	}
	client.refusedBy(at)
}

// Entrances work while no daemon runs, and after a restart.
func testEntrancesLast(t *testing.T, c *cluster) {
	n := c.nodes[0]
	client := n.beside()
	defer n.ip("link del side0\n")
	c.apply(c.backends(1)...)
	answers := func(when string) {
		t.Helper()
		if _, seen, err := client.who(netip.AddrPortFrom(sideNode, publishedPort)); err != nil || seen.Addr() != sideClient {
			t.Errorf("%s: %s, %v", when, seen, err)
		}
	}
	side := api.Entrance{IfIndex: c.index(n.space, "side0"), Clients: true}
	n.setEntrances(side)
	answers("at first")
	n.must(n.dp.Close)
	answers("without a daemon")
	n.open()
	answers("with the next")
	n.setEntrances(side)
	answers("once it was told")
	if got, want := n.attached("uplink_tc", "side0"), byTC(); got.How != want.How {
		t.Errorf("%+v, want %s", got, want.How)
	}
}

// Replies leave by the node's routes for packets from the address that the client used. Cloud
// machines have such routes for each device, in both families.
func testEntranceWithRoutesOfItsOwn(t *testing.T, c *cluster) {
	n := c.nodes[0]
	client := n.beside()
	defer n.ip("link del side0\n")
	c.apply(c.backends(1)...)
	side := api.Entrance{IfIndex: c.index(n.space, "side0"), Clients: true}
	n.setEntrances(side)
	for node, far := range map[netip.Addr]netip.Addr{sideNode: netip.MustParseAddr("198.51.100.9"), sideNode6: netip.MustParseAddr("2001:db8:4::9")} {
		family := map[bool]string{true: "-4", false: "-6"}[far.Is4()]
		client.ip(fmt.Sprintf("addr add %s dev eth0%s\n", far, map[bool]string{false: " nodad"}[far.Is4()]))
		n.ip(fmt.Sprintf("route add %s dev side0 table 77\n", far))
		run(t, "ip", "-n", n.name, family, "rule", "add", "from", node.String(), "table", "77")
		defer run(t, "ip", "-n", n.name, family, "rule", "del", "from", node.String(), "table", "77")
		conn, err := client.dialFrom(netip.AddrPortFrom(far, 0), netip.AddrPortFrom(node, publishedPort), patience)
		if err != nil {
			t.Errorf("%s gets no answer from %s: %v; verdicts %v", far, node, err, nonZero(n))
			continue
		}
		conn.Close()
	}
}
