package dataplane_test

import (
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// Before Linux 7.3, long replies to clients pass the merge device, which clears their tunnel marks. The switch
// passes whole buffers with their marks, because a veth cannot merge before Linux 5.13. TestWire has merged ones.
func TestStaleMarks(t *testing.T) {
	defer dataplane.UseSpec(dataplane.LoadKeepingMarks)()
	t.Run("tc", func(t *testing.T) {
		newCluster(t, dataplane.ModeTC).run([]clusterTest{
			{"the sender's card segments", testSendersCardSegments},
			{"firewall on loopback", testFirewallOnLoopback},
			{"the overlay's port is published", testOverlayPortIsPublished},
			{"restart", testUnmarkingAfterRestart},
			{"merged packets are counted", testSegmentsAreCounted},
			{"entrances", testEntrances},
			{"merge device is closed", testMergeDeviceIsClosed},
		})
	})
}

// downloadWithoutTunnelOffload returns a download whose packets are large only if they have lost their marks.
func (c *cluster) downloadWithoutTunnelOffload() stream {
	entry := c.nodes[0]
	entry.offloads("tx-udp_tnl-segmentation off tx-udp_tnl-csum-segmentation off")
	c.t.Cleanup(func() { entry.offloads("tx-udp_tnl-segmentation on tx-udp_tnl-csum-segmentation on") })
	return stream{name: "download", transfer: c.client.download, to: entry.published(), at: entry.space, sent: true}
}

// A firewall that closes the way to the merge device costs CPU time, but no download.
func testFirewallOnLoopback(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	entry, download := c.nodes[0], c.downloadWithoutTunnelOffload()
	download.wantLarge()
	entry.nft("table inet strict {\nchain input { type filter hook input priority 0; iif lo meta l4proto udp drop; }\n}")
	mean := download.meanPacket()
	entry.nft("delete table inet strict")
	if mean > c.mtu {
		t.Errorf("%d bytes per packet, want at most the MTU", mean)
	}
	download.wantLarge()
}

// A service with that port must not get other services' replies.
func testOverlayPortIsPublished(_ *testing.T, c *cluster) {
	c.applyRuled(func(_ *node, p *api.NetworkPlan) {
		p.Frontends = append(p.Frontends, api.Frontend{
			FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: api.OverlayPort, Protocol: api.UDP},
			Service:     "other", Backends: c.backends(1),
		})
	})
	c.downloadWithoutTunnelOffload().wantLarge()
}

// A daemon replaces the filter that it finds on the merge device, because that may be of another version.
func testUnmarkingAfterRestart(_ *testing.T, c *cluster) {
	entry := c.nodes[0]
	entry.must(entry.dp.Close)
	entry.must(dataplane.CloseMergeDevice)
	entry.open()
	c.apply(c.backends(2)...)
	c.downloadWithoutTunnelOffload().wantLarge()
}
