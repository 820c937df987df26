package dataplane_test

import (
	"testing"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/pkg/net/dataplane"
	releases "github.com/orch-dev/orch/tests/released"
)

// This version takes over from bpf/orch_bpfel.o of the last release, one node after the other.
// Then the nodes go back. No connection is lost, and no entry of a map.
func TestTakeOverFromLastRelease(t *testing.T) {
	object := "testdata/released-" + releases.Last + ".o"
	openReleased := func(n *node) {
		defer dataplane.UseSpec(func() (*ebpf.CollectionSpec, error) { return ebpf.LoadCollectionSpec(object) })()
		n.open()
	}
	for _, mode := range []dataplane.Mode{dataplane.ModeXDP, dataplane.ModeTC} {
		t.Run(string(mode), func(t *testing.T) {
			c := newCluster(t, mode)
			for _, n := range c.nodes {
				n.must(n.dp.Close)
				openReleased(n)
			}
			backends := c.backends(1, 2, 3)
			c.apply(backends...)
			open := c.openMany(10)
			backends[0].Draining = true // only its flows keep its connections
			c.apply(backends...)
			stop := c.keepConnecting()
			defer stop()
			for round, start := range []func(*node){(*node).open, openReleased} {
				for _, n := range c.nodes {
					n.must(n.dp.Close)
					start(n)
					n.mustHaveCarried()
					open.mustAnswer(n.name + " runs the other version")
					n.apply(c.plan(n, backends...))
					n.mustHaveOnePinEach()
					open.mustAnswer(n.name + " has its plan again")
					if n == c.nodes[0] && round == 0 { // the others still run the release
						probe, answers := n.pathProbe()
						sendProbe(t, probe, c.nodes[1].addr, 1)
						wantAnswer(t, answers, 1)
					}
				}
			}
		})
	}
}
