package dataplane_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// A cloud like Hetzner's has /32 addresses behind gateways, a private network with MTU 1450, and a public card with 1500.
// The published ports answer on both cards after `sysctl --system`. The kernel is taken to be older than 7.3.
func TestPublicAndPrivateCard(t *testing.T) {
	defer dataplane.UseSpec(dataplane.LoadKeepingMarks)()
	c := newClusterOf(t, dataplane.ModeTC, 1450)
	c.client.sysctl("ip_forward", "1") // the private network's router
	c.client.sysctl("conf/all/send_redirects", "0")
	c.client.sysctl("conf/eth0/send_redirects", "0")
	for _, n := range c.nodes {
		n.sysctl("ip_forward", "1")
		n.ip(fmt.Sprintf("addr add %s/32 dev eth0\naddr del %[1]s/%d dev eth0\nroute add %s dev eth0\nroute add %s via %[3]s\n", n.addr, underlay.Bits(), clientAddr, underlay))
	}
	n := c.nodes[0]
	visitor := n.space.space("visitor")
	n.ip(fmt.Sprintf("link add side0 type veth peer name eth0 netns %s\naddr add %s/32 dev side0\nlink set side0 up\nroute replace default via 172.31.1.1 dev side0 onlink\n", visitor.name, sideNode))
	visitor.ip(fmt.Sprintf("addr add %s/24 dev eth0\naddr add 172.31.1.1/32 dev eth0\nlink set eth0 up\n", sideClient))
	c.apply(c.backends(1)...)
	n.setEntrances(api.Entrance{IfIndex: c.index(n.space, "side0"), Clients: true})
	public := netip.AddrPortFrom(sideNode, publishedPort)
	for _, setting := range [][2]string{{"conf/all/rp_filter", "2"}, {"conf/all/rp_filter", "1"}, {"ip_forward", "0"}} {
		for _, each := range c.nodes {
			each.sysctl(setting[0], setting[1])
			each.restoreSettings()
		}
		t.Run(setting[0]+"="+setting[1], func(t *testing.T) {
			for backend := 1; backend <= 2; backend++ {
				c.apply(c.backends(backend)...)
				for what, err := range map[string]error{
					"a visitor's download":  visitor.download(public, bulk(4)),
					"a visitor's upload":    visitor.upload(public, bulk(4)),
					"the node, at its own":  n.download(public, bulk(1)),
					"the node, at loopback": n.download(netip.MustParseAddrPort("127.0.0.1:8080"), bulk(1)),
					"the private address":   c.client.download(n.published(), bulk(1)),
					"a task, by virtual IP": c.caller.download(netip.AddrPortFrom(virtualIP, appPort), bulk(1)),
				} {
					if err != nil {
						t.Errorf("replica on n%d: %s: %v", backend, what, err)
					}
				}
			}
		})
	}
}

// restoreSettings restores the kernel settings as the daemon does: first those of the node, then those of the data plane.
func (n *node) restoreSettings() {
	for _, restore := range []func() ([]string, error){netdev.New(netdev.Config{Uplink: "eth0"}).RestoreSettings, n.dp.RestoreSettings} {
		n.must(func() error { _, err := restore(); return err })
	}
}
