package addressholder

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const long = 30 * time.Second

func TestAddressesAreSpread(t *testing.T) {
	newWorld(t, 1, addrA, addrB).stays(long, "a", "a")
	newWorld(t, 3, addrA, addrB, addrC).stays(long, "a", "b", "c")

	w := newWorld(t, 3, addrA, addrB)
	w.cutPower(w.node("a"))
	w.run(2 * time.Second)
	w.want("c", "b")
}

func TestBetterNode(t *testing.T) {
	w := newWorld(t, 3, addrA)
	a, b, c := w.node("a"), w.node("b"), w.node("c")
	a.better, b.better = []api.NodeID{"c"}, []api.NodeID{"c"}
	w.served(time.Second)
	w.stays(long, "c")

	t.Log("without the better node, the address moves as fast as ever")
	w.cutPower(c)
	w.run(gossipDelay + 400*time.Millisecond)
	w.stays(long, "a")

	t.Log("a better node that cannot or does not take the address costs nothing")
	c.unfit = "is drained"
	w.boot(c)
	w.stays(long, "a")
	c.unfit, c.restarting = "", true
	w.stays(long, "a")
	c.restarting = false
	w.served(time.Second)
	w.want("c")

	t.Log("a user's choice stands, also after a restart")
	if refusal := b.election.Take(addrA, w.now); refusal != "" {
		t.Fatal(refusal)
	}
	w.served(time.Second)
	w.stopDaemon(b)
	w.startDaemon(b)
	w.stays(long, "b")
}

// The holder is the first to learn that a task has moved.
func TestBetterNodeKnownToTheHolderOnly(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.node("a").better = []api.NodeID{"c"}
	w.served(time.Second)
	w.want("c")
}

// An update stops the tasks of a global service one after the other. Then the service crashes on the holder.
func TestBetterNodeKeepsChanging(t *testing.T) {
	w := newWorld(t, 3, addrA)
	a, b := w.node("a"), w.node("b")
	a.better = []api.NodeID{"b", "c"}
	w.served(time.Second)
	w.want("b")

	a.better, b.better = nil, []api.NodeID{"a", "c"}
	w.served(time.Second)
	w.want("a")

	a.better, b.better = []api.NodeID{"b", "c"}, nil
	w.stays(settling-2*time.Second, "a")
	w.served(3 * time.Second)
	w.want("b")
}

func TestPowerCut(t *testing.T) {
	for _, nodes := range []int{2, 3, 4, 5} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			w := newWorld(t, nodes, addrA)
			w.cutPower(w.node("a"))
			w.run(gossipDelay + 400*time.Millisecond)
			w.stays(long, "b")
			w.boot(w.node("a"))
			w.stays(long, "b")
		})
	}
}

func TestLastSurvivorTakesOver(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.cutPower(w.node("a"))
	w.cutPower(w.node("b"))
	w.run(gossipDelay + minorityWait + turn)
	w.stays(long, "c")
	w.boot(w.node("a"))
	w.boot(w.node("b"))
	w.stays(long, "c")
}

func TestNodesThatAreDownDoNotDelay(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.cutPower(w.node("c"))
	w.down["c"] = true
	w.stays(long, "a")
	w.cutPower(w.node("a"))
	w.run(gossipDelay + 400*time.Millisecond)
	w.want("b")
}

func TestHolderOutlivesAllOthers(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.cutPower(w.node("b"))
	w.cutPower(w.node("c"))
	w.stays(long, "a")
}

func TestNextCandidateFollowsASilentOne(t *testing.T) {
	w := newWorld(t, 5, addrA)
	w.cutPower(w.node("a"))
	w.run(gossipDelay - simTick)
	w.cutPower(w.node("b"))
	w.run(turn + 5*simTick)
	w.want("c")
}

func TestDeadOrHungDaemonLetsGo(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		w := newWorld(t, nodes, addrA)
		w.node("a").hangs = true
		w.run(Lifetime + 2*simTick)
		w.stays(long, "b")
		w.node("a").hangs = false
		w.stays(long, "b")
	}
}

func TestQuickRestartAfterACrash(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.node("a").election = nil
	w.run(gossipDelay / 2)
	w.startDaemon(w.node("a"))
	w.stays(long, "a")
}

func TestLateRestartAfterACrash(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.node("a").election = nil
	w.served(2 * gossipDelay)
	w.startDaemon(w.node("a"))
	w.served(3 * time.Second)
	w.stays(long, "b")
}

func TestAnnouncedRestart(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.stopDaemon(w.node("a"))
	w.stays(RestartGrace-time.Second, "a")
	w.startDaemon(w.node("a"))
	w.stays(long, "a")

	t.Log("the daemon does not return")
	w.stopDaemon(w.node("a"))
	w.served(long)
	w.want("b")

	t.Log("the machine dies during the restart")
	w.startDaemon(w.node("a"))
	w.run(long)
	w.stopDaemon(w.node("b"))
	w.cutPower(w.node("b"))
	w.run(turn)
	w.want("a")
}

func TestOthersRestartTogether(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.boot(w.node("b"))
	w.boot(w.node("c"))
	w.stays(long, "a")
}

func TestHandOver(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.node("a").unfit, w.node("b").unfit = "is drained", "is drained"
	w.served(2 * time.Second)
	w.want("c")
	w.node("a").unfit = ""
	w.stays(long, "c")

	t.Log("without a successor")
	w.node("a").unfit, w.node("c").unfit = "is drained", "is drained"
	w.run(successorWait + time.Second)
	if on := w.kernels(addrA); on != "" {
		t.Errorf("the address is on %s", on)
	}
}

func TestTake(t *testing.T) {
	w := newWorld(t, 3, addrA)
	w.node("b").unfit = "is drained"
	w.run(simTick)
	if got := w.node("b").election.Take(addrA, w.now); got != "is drained" {
		t.Errorf("a drained node answers %q", got)
	}
	if got := w.node("c").election.Take(addrA, w.now); got != "" {
		t.Fatal(got)
	}
	w.served(2 * time.Second)
	w.stays(long, "c")
}

// A kernel with the address answers ARP and NDP. So the old holder serves the late packets without it.
func TestOldHolderIsSilent(t *testing.T) {
	w := newWorld(t, 3, addrA)
	a := w.node("a")
	if refusal := w.node("c").election.Take(addrA, w.now); refusal != "" {
		t.Fatal(refusal)
	}
	w.run(simTick)
	w.watch(Linger, func() {
		w.want("c")
		if len(a.out.Lingering) != 1 || len(a.out.Claimed) != 0 {
			t.Fatalf("the old holder decides %+v", a.out)
		}
	})
	if w.run(simTick); len(a.out.Lingering) != 0 {
		t.Errorf("the old holder still serves %v", a.out.Lingering)
	}
}

// A cut-off node has served clients. The holder keeps its claim all the time, but must learn these connections.
func TestHolderIsContestedAfterAPartition(t *testing.T) {
	w := newWorld(t, 3, addrA)
	a, b := w.node("a"), w.node("b")
	contested := func() (is bool) {
		w.watch(long, func() { is = is || len(a.out.Contested) > 0 })
		return is
	}
	if contested() {
		t.Error("the address is contested in a healthy cluster")
	}
	b.side, b.segment = 1, 1
	w.run(long)
	b.side, b.segment = 0, 0
	if !contested() {
		t.Error("the address is not contested when the partition ends")
	}
}

func TestLostCarrier(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		w := newWorld(t, nodes, addrA)
		w.node("a").unplugged = true
		w.run(gossipDelay + turn)
		w.stays(long, "b")
		w.node("a").unplugged = false
		w.stays(long, "b")
	}
}

// The node hears no other node, but the holder's kernel answers its probes.
func TestCutOffNodeDoesNotClaim(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		w := newWorld(t, nodes, addrA)
		w.node("b").side = 1
		w.stays(long, "a")
		w.node("b").side = 0
		w.stays(long, "a")
	}
}

// The node reaches only the client, so it cannot tell that it is not the last survivor.
func TestCutOffNodeLosesToTheHolder(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		w := newWorld(t, nodes, addrA)
		b := w.node("b")
		b.side, b.segment = 1, 1
		var stolen time.Duration
		w.watch(long, func() {
			if w.client[addrA] != "a" {
				stolen += simTick
			}
		})
		if on := w.kernels(addrA); on != "ab" || stolen > Heartbeat+burst[weakBurst-1] {
			t.Errorf("%d nodes: the address is on %q, and the client was away for %v", nodes, on, stolen)
		}
		b.side, b.segment = 0, 0
		w.served(3 * time.Second)
		w.stays(long, "a")
	}
}

func TestCutOffHolderLosesToTheMajority(t *testing.T) {
	for segment, during := range map[int]string{0: "b", 1: "ab", -1: "ab"} {
		w := newWorld(t, 3, addrA)
		a := w.node("a")
		a.side, a.segment = 1, segment
		w.served(2 * time.Second)
		w.watch(long, func() {
			if w.client[addrA] != "b" {
				t.Fatalf("segment %d: the client sends to %s", segment, w.client[addrA])
			}
		})
		if on := w.kernels(addrA); on != during {
			t.Errorf("segment %d: the address is on %q, want %q", segment, on, during)
		}
		a.side, a.segment = 0, 0
		w.served(3 * time.Second)
		w.stays(long, "b")
	}
}

// A node that returns from a short partition spreads its suspicions. So all others call the holder dead, until it objects.
func TestRumorMovesNothing(t *testing.T) {
	for phase := time.Duration(0); phase < Heartbeat; phase += simTick {
		w := newWorld(t, 3, addrA)
		w.run(phase)
		w.rumor = "a"
		w.stays(2*Heartbeat, "a")
		w.rumor = ""
		w.stays(silence, "a")
	}
}

// A survivor's weak claim must become a normal one, or the next partition would move the address.
func TestWeakClaimIsConfirmed(t *testing.T) {
	w := newWorld(t, 2, addrA)
	a := w.node("a")
	w.cutPower(a)
	w.run(long)
	w.boot(a)
	w.run(long)
	a.side, a.segment = 1, -1
	w.run(long)
	a.side, a.segment = 0, 0
	w.run(3 * time.Second)
	w.want("b")
}

// After any faults, each address ends on one node that the client knows, and stays there.
func TestRandomFaults(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			w := newWorld(t, 2+random.IntN(4), addrA, addrB)
			w.lose = func() bool { return random.IntN(10) == 0 }
			for range 30 {
				m := w.machines[random.IntN(len(w.machines))]
				w.disturb(m, random.IntN(12))
				w.run(time.Duration(random.IntN(3000)) * time.Millisecond)
			}
			w.lose = func() bool { return false }
			for _, m := range w.machines {
				w.mend(m)
			}
			w.run(10 * time.Second)
			holders := []string{w.kernels(addrA), w.kernels(addrB)}
			if len(holders[0]) != 1 || len(holders[1]) != 1 {
				t.Fatalf("the holders are %q", holders)
			}
			w.stays(10*time.Second, holders...)
		})
	}
}

func (w *world) disturb(m *machine, fault int) {
	switch {
	case fault == 0:
		w.cutPower(m)
	case fault == 1:
		m.election = nil
	case fault == 2 && m.runs():
		w.stopDaemon(m)
	case fault == 3:
		m.hangs = true
	case fault == 4:
		m.side = 1
	case fault == 5:
		m.side, m.segment = 2, 1
	case fault == 6:
		m.unplugged = true
	case fault == 7:
		m.unfit = "is drained"
	default:
		w.mend(m)
	}
}

func (w *world) mend(m *machine) {
	m.side, m.segment, m.unplugged, m.unfit, m.hangs = 0, 0, false, "", false
	if m.kernel == nil {
		w.boot(m)
	} else if m.election == nil {
		w.startDaemon(m)
	}
}
