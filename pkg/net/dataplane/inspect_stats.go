package dataplane

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// Counter counts packets and their bytes, from the IP header on.
type Counter struct {
	Packets uint64
	Bytes   uint64
}

// Stats has the counters since the maps were created.
type Stats struct {
	Frontends []FrontendStats
	Backends  []BackendStats
	Pairs     []PairStats
	Replies   []ReplyStats
	Tables    []TableFill        // only those that have been counted
	Uncounted bool               // the first sweep has not ended, so BackendStats.Open is unknown
	Drops     map[string]Counter // dropped packets by reason
	Verdicts  map[string]Counter // all other packets by verdict
}

// FrontendStats counts the packets of clients to a frontend through this node.
type FrontendStats struct {
	api.FrontendKey
	Service string
	Counter
	Flows      uint64 // new flows
	Waits      uint64 // new connections that had to wait for the next backend, since this daemon began
	Handshakes Handshakes
}

// Handshakes has the durations of TCP handshakes at the ingress node, from the client's SYN
// to the client's acknowledgment of the answer.
type Handshakes struct {
	// Counts is a histogram. The first bucket ends at HandshakeLeast, each further one at
	// twice the limit of the one before. The last has no limit.
	Counts [16]uint64
	Total  time.Duration // sum of all durations
}

// HandshakeLeast is HANDSHAKE_LEAST of types.h.
const HandshakeLeast = 128 * time.Microsecond

// PairStats counts what this node, as ingress node, has sent to backends on a node, which
// may be this node itself.
type PairStats struct {
	Node netip.Addr // underlay address
	Counter
	Flows uint64 // new flows
}

// BackendStats counts what this node has sent to a backend of a frontend.
type BackendStats struct {
	Frontend api.FrontendKey
	Service  string
	Addr     netip.Addr
	Port     uint16
	Counter
	Flows  uint64 // new flows
	Open   uint64 // flows that were open at the last sweep
	Resets uint64 // connections that the backend has refused or reset
}

// ReplyStats counts what a backend on this node has sent to the clients of all its frontends.
type ReplyStats struct {
	Service string
	Addr    netip.Addr
	Counter
}

// Stats reads all counters. The lists are sorted. It has only drops, verdicts and tables
// while the frontends' services are unknown.
func (d *Dataplane) Stats() (Stats, error) {
	waited, err := d.waitedClients()
	if err != nil {
		return Stats{}, err
	}
	return inspect(d, func(v *view) (Stats, error) {
		s := Stats{Drops: make(map[string]Counter), Verdicts: make(map[string]Counter)}
		s.Tables, s.Uncounted = d.fill(v.state)
		verdicts, err := readVerdicts(d.spec, v.maps[bpf.OrchMapVerdicts])
		if err != nil {
			return s, err
		}
		for _, r := range verdicts {
			if r.isDrop {
				s.Drops[r.name] = r.Counter
			} else {
				s.Verdicts[r.name] = r.Counter
			}
		}
		if v.services == nil {
			return s, nil
		}
		if err := v.addFrontendStats(&s, waited); err != nil {
			return s, err
		}
		if err := v.addBackendStats(&s, d.openFlows()); err != nil {
			return s, err
		}
		err = v.addReplyStats(&s)
		return s, err
	})
}

func (v *view) addFrontendStats(s *Stats, waited map[uint32]uint64) error {
	for key, f := range v.frontends {
		sum, err := sumStats(v.maps, bpf.OrchMapFrontendStats, f.Id)
		if err != nil {
			return err
		}
		stats := FrontendStats{FrontendKey: apiKey(key), Service: v.services[key], Counter: Counter{sum.Packets, sum.Bytes}, Flows: sum.Flows, Waits: waited[f.Id]}
		if stats.Protocol != api.UDP {
			if stats.Handshakes, err = v.handshakes(f.Id); err != nil {
				return err
			}
		}
		s.Frontends = append(s.Frontends, stats)
	}
	slices.SortFunc(s.Frontends, func(a, b FrontendStats) int { return compareKeys(a.FrontendKey, b.FrontendKey) })
	return nil
}

// handshakes sums up a frontend's handshakes over all CPUs.
func (v *view) handshakes(frontend uint32) (sum Handshakes, _ error) {
	cpus, err := readCounter[bpf.OrchHandshakes](v.maps, bpf.OrchMapHandshakes, frontend)
	for _, h := range cpus {
		sum.Total += time.Duration(h.Micros) * time.Microsecond
		for i, n := range h.Count {
			sum.Counts[i] += uint64(n)
		}
	}
	return sum, err
}

func (v *view) addBackendStats(s *Stats, open map[backendRef]uint64) error {
	pairs, err := entries[uint32, bpf.OrchStats](v.maps[bpf.OrchMapDeparted])
	if err != nil {
		return err
	}
	frontends := make(map[uint32]bpf.OrchFrontend6Key)
	for key, f := range v.frontends {
		frontends[f.Id] = key
	}
	for id, b := range v.backends {
		sum, err := sumStats(v.maps, bpf.OrchMapBackendStats, id)
		if err != nil {
			return err
		}
		var resets uint64
		if err := v.maps[bpf.OrchMapFailures].Lookup(id, &resets); err != nil {
			return fmt.Errorf("read failures: %w", err)
		}
		key := frontends[b.Frontend]
		s.Backends = append(s.Backends, BackendStats{
			Frontend: apiKey(key), Service: v.services[key], Addr: addrOf(b.Addr), Port: be16(b.Port),
			Counter: Counter{sum.Packets, sum.Bytes}, Flows: sum.Flows, Open: open[backendRef{id, b.Addr}], Resets: resets,
		})
		node := v.endpoints[b.Addr].Node
		pairs[node] = plus(pairs[node], sum)
	}
	for node, sum := range pairs {
		s.Pairs = append(s.Pairs, PairStats{Node: addrOf(node), Counter: Counter{sum.Packets, sum.Bytes}, Flows: sum.Flows})
	}
	slices.SortFunc(s.Pairs, func(a, b PairStats) int { return a.Node.Compare(b.Node) })
	slices.SortFunc(s.Backends, func(a, b BackendStats) int {
		return cmp.Or(compareKeys(a.Frontend, b.Frontend), a.Addr.Compare(b.Addr))
	})
	return nil
}

// addReplyStats adds the replies of those s.Backends that are on this node.
func (v *view) addReplyStats(s *Stats) error {
	done := make(map[uint32]bool)
	for _, b := range s.Backends {
		slot := v.endpoints[be32(b.Addr)].Slot
		if slot == 0 || done[slot] {
			continue
		}
		done[slot] = true
		values, err := readCounter[bpf.OrchCounter](v.maps, bpf.OrchMapReplyStats, slot)
		if err != nil {
			return err
		}
		replies := ReplyStats{Service: b.Service, Addr: b.Addr}
		for _, c := range values {
			replies.Packets, replies.Bytes = replies.Packets+c.Packets, replies.Bytes+c.Bytes
		}
		s.Replies = append(s.Replies, replies)
	}
	slices.SortFunc(s.Replies, func(a, b ReplyStats) int { return a.Addr.Compare(b.Addr) })
	return nil
}

// keepTotal adds the counters of a deleted backend to the total of its node, so that the
// total never decreases.
func (d *Dataplane) keepTotal(backend, node uint32) error {
	sum, err := sumStats(d.maps, bpf.OrchMapBackendStats, backend)
	if err != nil || sum == (bpf.OrchStats{}) {
		return err
	}
	var before bpf.OrchStats
	if err := d.maps[bpf.OrchMapDeparted].Lookup(node, &before); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		return fmt.Errorf("read departed: %w", err)
	}
	if err := d.maps[bpf.OrchMapDeparted].Put(node, plus(before, sum)); err != nil {
		return fmt.Errorf("update departed: %w", err)
	}
	return nil
}
