package dataplane_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// pathProbe opens a node's socket for probes. The channel gets the numbers of the answered ones.
func (n *node) pathProbe() (probe *dataplane.PathProbe, answers <-chan uint64) {
	n.must(func() (err error) {
		probe, err = dataplane.OpenPathProbe(n.addr, api.OverlayPort)
		return err
	})
	n.t.Cleanup(func() { probe.Close() })
	numbers := make(chan uint64, 16)
	go probe.Receive(func(number uint64, _ time.Duration) { numbers <- number })
	return probe, numbers
}

// sendProbe sends one probe. Send gives up after a moment, and an emulated CPU can stand still for longer.
func sendProbe(t *testing.T, probe *dataplane.PathProbe, to netip.Addr, number uint64) {
	t.Helper()
	for deadline := time.Now().Add(patience); !probe.Send(to, number, 0); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("probe %d cannot be sent", number)
		}
	}
}

func wantAnswer(t *testing.T, answers <-chan uint64, want uint64) {
	t.Helper()
	select {
	case got := <-answers:
		if got != want {
			t.Errorf("probe %d is answered, want %d", got, want)
		}
	case <-time.After(patience):
		t.Errorf("probe %d is not answered", want)
	}
}

// A probe fails if the network drops VXLAN on the way back. The node's own firewall, which the overlay bypasses, does not matter.
func testPathProbes(t *testing.T, c *cluster) {
	c.apply(c.backends(1, 2, 3)...)
	from, to := c.nodes[0], c.nodes[1]
	probe, answers := from.pathProbe()
	sendProbe(t, probe, to.addr, 1)
	wantAnswer(t, answers, 1)

	from.nft(`table inet stateless { chain in { type filter hook input priority 0; iif != lo meta l4proto udp drop; }; }`)
	sendProbe(t, probe, to.addr, 2)
	wantAnswer(t, answers, 2)
	from.nft("delete table inet stateless")

	c.wire.nft(fmt.Sprintf(`table netdev oneway { chain c { type filter hook ingress device n2 priority 0; ip daddr %s udp dport %d drop; }; }`,
		from.addr, api.OverlayPort))
	defer c.wire.nft("delete table netdev oneway")
	answered := func() uint64 { return to.stats().Verdicts["answered-probe"].Packets }
	before := answered()
	sendProbe(t, probe, to.addr, 3)
	for deadline := time.Now().Add(patience); answered() == before; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the probe has not arrived")
		}
	}
	sendProbe(t, probe, c.nodes[2].addr, 4)
	wantAnswer(t, answers, 4)
	from.wantProbe(to, 1500) // doctor's probes tell the directions apart
}
