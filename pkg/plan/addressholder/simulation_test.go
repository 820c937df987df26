package addressholder

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	simTick     = 50 * time.Millisecond
	gossipDelay = time.Second // until gossip suspects a silent node
)

var (
	addrA = netip.MustParseAddr("192.0.2.10")
	addrB = netip.MustParseAddr("192.0.2.11")
	addrC = netip.MustParseAddr("2001:db8::10")
)

// machine is a simulated node.
type machine struct {
	id       api.NodeID
	election *Election // nil while no daemon runs
	hangs    bool
	side     int // messages pass only within a side
	segment  int // probes pass only within a segment; the client reaches all segments but the negative ones

	unfit                 string
	better                []api.NodeID
	unplugged, restarting bool
	kernel                map[netip.Addr]time.Time // end of the lifetime
	lastSeen              map[api.NodeID]time.Time // by gossip
	out                   Output                   // of the last step
	sent                  []Report
	sentAt                time.Time
}

// world simulates nodes, their gossip and kernels, and a client that follows announcements.
type world struct {
	*testing.T
	now       time.Time
	addresses []netip.Addr
	machines  []*machine
	down      map[api.NodeID]bool // in the cluster's state
	rumor     api.NodeID          // gossip calls this node dead, whatever it does
	client    map[netip.Addr]api.NodeID
	lose      func() bool // a message
}

func newWorld(t *testing.T, nodes int, addresses ...netip.Addr) *world {
	w := &world{T: t, now: time.Unix(1e9, 0), addresses: addresses, down: map[api.NodeID]bool{}, client: map[netip.Addr]api.NodeID{}, lose: func() bool { return false }}
	for i := range nodes {
		w.machines = append(w.machines, &machine{id: api.NodeID(rune('a' + i))})
		w.boot(w.machines[i])
	}
	w.run(10 * time.Second)
	return w
}

func (w *world) node(id api.NodeID) *machine { return w.machines[id[0]-'a'] }

func (w *world) boot(m *machine) {
	m.kernel, m.sent = map[netip.Addr]time.Time{}, nil
	w.startDaemon(m)
}

func (w *world) cutPower(m *machine) { m.election, m.kernel = nil, nil }

func (w *world) startDaemon(m *machine) {
	m.election, m.restarting, m.hangs, m.lastSeen = New(m.id), false, false, map[api.NodeID]time.Time{}
	for _, r := range m.sent {
		if r.Claim.Term != 0 && w.has(m, r.Addr) {
			m.election.Resume(r.Addr, r.Claim, w.now)
		}
	}
}

// stopDaemon announces a restart first.
func (w *world) stopDaemon(m *machine) {
	m.restarting = true
	w.step(m)
	m.election = nil
}

func (w *world) has(m *machine, addr netip.Addr) bool { return w.now.Before(m.kernel[addr]) }

func (m *machine) runs() bool { return m.election != nil && !m.hangs }

func (m *machine) reaches(other *machine) bool {
	return m != other && other.runs() && m.side == other.side && !m.unplugged && !other.unplugged
}

func (w *world) run(d time.Duration) { w.watch(d, func() {}) }

// watch calls check after each tick.
func (w *world) watch(d time.Duration, check func()) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(simTick)
		for _, m := range w.machines {
			if m.runs() {
				w.step(m)
			}
		}
		check()
	}
}

func (w *world) input(m *machine) Input {
	in := Input{Now: w.now, Nodes: map[api.NodeID]bool{}, Suspects: map[api.NodeID]bool{}, Restarting: m.restarting}
	for i, other := range w.machines {
		in.Nodes[other.id] = !w.down[other.id]
		if m.reaches(other) {
			m.lastSeen[other.id] = w.now
		}
		if seen, known := m.lastSeen[other.id]; known { // gossip does not lose all nodes at the same moment
			in.Suspects[other.id] = other.id == w.rumor || w.now.Sub(seen) > gossipDelay+time.Duration(i)*2*simTick
		}
	}
	for _, addr := range w.addresses {
		a := Address{Addr: addr, Unfit: m.unfit, Unplugged: m.unplugged, Better: m.better, Lacks: "lacks a port"}
		if m.unplugged {
			a.Unfit = "has no carrier"
		}
		in.Addresses = append(in.Addresses, a)
	}
	return in
}

func (w *world) step(m *machine) {
	out := m.election.Step(w.input(m))
	m.out = out
	clear(m.kernel)
	for _, addr := range out.Hold {
		m.kernel[addr] = w.now.Add(Lifetime)
		if m.restarting {
			m.kernel[addr] = w.now.Add(Lifetime + RestartGrace)
		}
	}
	for _, addr := range out.Announce {
		if m.segment >= 0 {
			w.client[addr] = m.id
		}
	}
	for _, addr := range out.Probe {
		answers := func(o *machine) bool { return o != m && o.segment == m.segment && !o.unplugged && w.has(o, addr) }
		m.election.Probed(addr, slices.ContainsFunc(w.machines, answers), w.now)
	}
	if slices.Equal(out.Reports, m.sent) && w.now.Sub(m.sentAt) < Heartbeat-2*simTick {
		return
	}
	m.sent, m.sentAt = out.Reports, w.now
	for _, other := range w.machines {
		if m.reaches(other) && !w.lose() {
			other.election.Hear(m.id, out.Reports, w.now)
		}
	}
}

// kernels returns the names of the nodes whose kernels have an address, such as "ab".
func (w *world) kernels(addr netip.Addr) (names string) {
	for _, m := range w.machines {
		if w.has(m, addr) {
			names += string(m.id)
		}
	}
	return names
}

// want checks that each address is in one kernel, and that the client knows which.
func (w *world) want(holders ...string) {
	w.Helper()
	var kernels, client []string
	for _, addr := range w.addresses {
		kernels, client = append(kernels, w.kernels(addr)), append(client, string(w.client[addr]))
	}
	if diff := cmp.Diff([][]string{holders, holders}, [][]string{kernels, client}); diff != "" {
		w.Fatalf("kernels and the client's neighbors (-want +got):\n%s", diff)
	}
}

// stays checks want all the time.
func (w *world) stays(d time.Duration, holders ...string) {
	w.Helper()
	w.watch(d, func() { w.Helper(); w.want(holders...) })
}

// served checks all the time that the client's neighbor serves the address.
func (w *world) served(d time.Duration) {
	w.Helper()
	w.watch(d, func() {
		w.Helper()
		for addr, id := range w.client {
			if m := w.node(id); !w.has(m, addr) && !slices.Contains(m.out.Lingering, addr) {
				w.Fatalf("the client sends to %s, but %s is on %q", id, addr, w.kernels(addr))
			}
		}
	})
}
