package dataplane_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// The nodes talk through a VPN, and visitors use the public card. tailscaled and wg-quick delete their device when
// they stop. A task on the same node needs no VPN.
func TestUplinkGoes(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	n := c.nodes[0]
	visitor := n.beside()
	n.setEntrances(api.Entrance{IfIndex: c.index(n.space, "side0"), Clients: true})
	n.ip(fmt.Sprintf("route replace default via %s\n", sideClient))
	isServed := func(when string) {
		t.Helper()
		for range 10 {
			for _, addr := range []netip.Addr{sideNode, sideNode6} {
				if name, _, err := visitor.who(netip.AddrPortFrom(addr, publishedPort)); err != nil || name != "web1" {
					t.Fatalf("%s: a visitor at %s gets %q, %v; verdicts %v", when, addr, name, err, nonZero(n))
				}
			}
		}
	}
	c.apply(c.backends(1)...)
	for _, step := range []string{"addr flush dev eth0", "link set eth0 down", "link del eth0"} {
		n.ip(step + "\n")
		isServed(step)
		c.sendsNoOverlay(step)
	}

	n.apply(c.plan(n, c.backends(1, 2, 3)...))
	n.must(n.dp.Close)
	n.must(func() error { return dataplane.PreferLocal(n.config()) })
	isServed("with tasks on other nodes, and a daemon that waits")

	c.plug(&space{fabric: c.fabric, name: c.prefix + "-sw"}, n.space, n.addr)
	n.open()
	n.apply(c.plan(n, c.backends(1, 2, 3)...))
	c.await(func() bool {
		name, _, _ := visitor.who(netip.AddrPortFrom(sideNode, publishedPort))
		return name == "web2"
	}, "no visitor reaches the other node through the new device")
}

// sendsNoOverlay checks that the first node drops a task's packet for another node. The default route would take it
// to the internet in clear.
func (c *cluster) sendsNoOverlay(when string) {
	c.t.Helper()
	n := c.nodes[0]
	before := n.stats().Drops["no-route"].Packets
	u, err := c.caller.datagrams(netip.AddrPortFrom(c.web[1].addr, appPort))
	if err != nil {
		c.t.Fatal(err)
	}
	defer u.Close()
	c.await(func() bool {
		_, _ = u.Write([]byte("secret")) // repeated, because the next hop is cached for a moment
		return n.stats().Drops["no-route"].Packets > before
	}, "%s: the packet for another node is not dropped", when)
}
