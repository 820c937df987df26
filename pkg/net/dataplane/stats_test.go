package dataplane_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// Each handshake is counted once, at the ingress node. The totals per node never decrease,
// even when backends are removed.
func testHandshakesAndPairs(t *testing.T, c *cluster) {
	c.apply(c.backends(1, 2)...)
	entry := c.nodes[0]
	before, elsewhere, pairs := handshakesOf(entry), handshakesOf(c.nodes[1]), pairsOf(entry)
	byBackend := backendsOf(entry)
	const connections = 40
	for range connections {
		for _, to := range []netip.AddrPort{entry.published(), entry.published6()} {
			if _, _, err := c.client.who(to); err != nil {
				t.Fatal(err)
			}
		}
	}
	after := handshakesOf(entry)
	if got := after.count() - before.count(); got != 2*connections {
		t.Errorf("%d handshakes of %d connections are counted", got, 2*connections)
	}
	if after.Total <= before.Total {
		t.Errorf("total duration: %v, then %v", before.Total, after.Total)
	}
	var took time.Duration
	var counted uint64
	for addr, b := range backendsOf(entry) {
		was := byBackend[addr]
		if b.Handshakes == was.Handshakes || b.Handshakes-was.Handshakes > b.NewFlows-was.NewFlows {
			t.Errorf("handshakes of a backend: %+v, then %+v", was, b)
		}
		counted, took = counted+b.Handshakes-was.Handshakes, took+b.HandshakeTime-was.HandshakeTime
	}
	if counted != 2*connections || took != after.Total-before.Total {
		t.Errorf("the backends have %d handshakes in %v, their frontend %d in %v", counted, took, 2*connections, after.Total-before.Total)
	}
	if got := handshakesOf(c.nodes[1]); got != elsewhere {
		t.Errorf("the backend's node counts %+v, then %+v", elsewhere, got)
	}
	now := pairsOf(entry)
	flows := uint64(0)
	for _, n := range c.nodes[:2] {
		flows += now[n.addr].Flows - pairs[n.addr].Flows
		if now[n.addr].Packets < pairs[n.addr].Packets+4 {
			t.Errorf("%s got %+v, then %+v", n.name, pairs[n.addr], now[n.addr])
		}
	}
	const again = 2 // a client repeats its SYN when the machine stalls, and the repetition counts, too
	if flows < 2*connections || flows > 2*connections+again {
		t.Errorf("%d flows of %d went to the two nodes", flows, 2*connections)
	}
	c.apply(c.backends(3)...) // no backend is left on these nodes
	for addr, was := range now {
		if got := pairsOf(entry)[addr]; got.Flows < was.Flows || got.Packets < was.Packets || got.Bytes < was.Bytes {
			t.Errorf("%s got %+v, and without its backends %+v", addr, was, got)
		}
	}
	c.apply(c.backends(1, 2, 3)...) // the ids of the removed backends are used again
	for _, b := range backendsOf(entry) {
		if b.Handshakes != 0 || b.HandshakeTime != 0 {
			t.Errorf("a new backend has handshakes: %+v", b)
		}
	}
	// The totals of removed members are deleted, so that they do not accumulate.
	left := c.nodes[1].addr
	plan := c.plan(entry, c.backends(3)...)
	plan.Members = slices.DeleteFunc(plan.Members, func(m api.Member) bool { return m.Addr == left })
	plan.Endpoints = slices.DeleteFunc(plan.Endpoints, func(e api.PlanEndpoint) bool { return e.Node == left })
	entry.apply(plan)
	if got, known := pairsOf(entry)[left]; known {
		t.Errorf("a removed node still has counters: %+v", got)
	}
}

// If a task's kernel leaves the segmentation to a device, each segment counts as a packet.
func testSegmentsAreCounted(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	const bytes = 1 << 20
	for verdict, n := range map[string]*node{"forwarded-return": c.nodes[1], "sent-to-client": c.nodes[0]} {
		before := n.stats().Verdicts[verdict].Packets
		if err := c.client.download(c.nodes[0].published(), bytes); err != nil {
			t.Fatal(err)
		}
		if got := n.stats().Verdicts[verdict].Packets - before; got < bytes/1450 {
			t.Errorf("%s: %d bytes in %d packets", verdict, bytes, got)
		}
	}
}

type handshakes struct{ dataplane.Handshakes }

func (h handshakes) count() (sum uint64) {
	for _, n := range h.Counts {
		sum += n
	}
	return sum
}

// handshakesOf returns the handshakes of the published TCP port.
func handshakesOf(n *node) handshakes {
	for _, f := range n.stats().Frontends {
		if f.Port == publishedPort && f.Protocol == "tcp" {
			return handshakes{f.Handshakes}
		}
	}
	return handshakes{}
}

// backendsOf returns the backends of the published TCP port.
func backendsOf(n *node) map[netip.Addr]api.NetBackend {
	n.t.Helper()
	frontends, err := n.dp.Frontends()
	if err != nil {
		n.t.Fatal(err)
	}
	all := make(map[netip.Addr]api.NetBackend)
	for _, f := range frontends {
		if f.Port == publishedPort && f.Protocol == api.TCP {
			for _, b := range f.Backends {
				all[b.Addr] = b
			}
		}
	}
	return all
}

func pairsOf(n *node) map[netip.Addr]dataplane.PairStats {
	all := make(map[netip.Addr]dataplane.PairStats)
	for _, p := range n.stats().Pairs {
		all[p.Node] = p
	}
	return all
}
