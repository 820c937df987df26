package dataplane_test

import (
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// The overlay can use another port than 4789, for clients' packets, replies and direct traffic.
func TestOverlayPort(t *testing.T) {
	const port = 4799
	c := newCluster(t, dataplane.ModeXDP)
	for _, n := range c.nodes {
		n.must(n.dp.Close)
		n.port = port
		n.open()
	}
	c.apply(c.backends(2)...)
	c.client.moves(c.nodes[0].published(), 1500)
	c.caller.moves(c.web[1].app(), 1500)
	a, b := c.nodes[0], c.nodes[1]
	for to, want := range map[uint16]int{port: 1500, api.OverlayPort: 0} {
		if got := repeat(a, want, func() (int, error) {
			probe, err := dataplane.Probe(t.Context(), a.addr, netip.AddrPortFrom(b.addr, to), 1500)
			return probe.Largest, err
		}); got != want {
			t.Errorf("port %d: a probe of %d bytes passed, want %d", to, got, want)
		}
	}
}
