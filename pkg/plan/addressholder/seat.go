package addressholder

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// seat is the election for one address.
type seat struct {
	Address
	self  api.NodeID
	peers map[api.NodeID]heard // the valid reports
	term  uint64               // the highest known
	claim Claim                // this node's
	probe probe                // the latest

	successor api.NodeID // see Report

	listens time.Time // end of the warm-up
	lingers time.Time // until then the node serves the address without a claim
	yielded time.Time // when the node last held the address and left it to a better node
	settles time.Time // until then the holder ignores better nodes; zero afterwards

	// Since when a condition has been true; zero while it is false.
	open     time.Time // the address needs a holder, and this node could be it
	agreed   time.Time // also, this node may claim without a probe
	backed   time.Time // a majority calls this node the holder
	unbacked time.Time // this node holds the address, but the silent nodes may have a better claim
	leaving  time.Time // this node waits for a successor

	announcer
	count   int // of holders
	changed time.Time
}

type heard struct {
	Report
	at        time.Time
	suspected bool // gossip suspects the node, and has begun to after this report
}

type probe struct {
	began    time.Time
	answered bool
}

// says reports whether a recent probe, which began after a time, had this result.
func (p probe) says(answered bool, after, now time.Time) bool {
	return p.answered == answered && !p.began.Before(after) && now.Sub(p.began) <= probeLife
}

// track keeps since at the time when a condition became true, and returns for how long it has been true.
func track(since *time.Time, condition bool, now time.Time) time.Duration {
	if !condition {
		*since = time.Time{}
		return 0
	}
	if since.IsZero() {
		*since = now
	}
	return now.Sub(*since)
}

// forget drops the reports that are no longer valid. A report that arrives after gossip's suspicion is valid.
//
// A suspicion counts only when the next report is overdue. Gossip alone may be wrong on most nodes at once: a node that
// returns from a short partition tells them that the others are dead.
func (s *seat) forget(in Input, suspected map[api.NodeID]bool) {
	for id, p := range s.peers {
		if in.Suspects[id] != suspected[id] {
			p.suspected = in.Suspects[id]
			s.peers[id] = p
		}
	}
	maps.DeleteFunc(s.peers, func(_ api.NodeID, p heard) bool {
		if p.Claim.Away { // its kernel answers probes, unless the machine has died too
			return in.Now.Sub(p.at) > RestartGrace || s.probe.says(false, p.at, in.Now)
		}
		age := in.Now.Sub(p.at)
		return age > silence || p.suspected && age > overdue
	})
	if len(s.holders()) > 0 {
		s.listens = time.Time{}
	}
}

// unfit returns why this node cannot hold the address, or leaves it to a better node; "" if neither is so.
func (s *seat) unfit() string {
	can := func(id api.NodeID) bool { p, reports := s.peers[id]; return reports && p.Unfit == "" }
	if s.Unfit == "" && !s.claim.Chosen && s.settles.IsZero() && slices.ContainsFunc(s.Better, can) {
		return s.Lacks
	}
	return s.Unfit
}

// support compares this node and the nodes whose reports agree with the rest: positive for a majority, 0 for half.
// A silent node that the leader has declared down does not count.
func (s *seat) support(in Input, agrees func(Report) bool) int {
	balance := 1
	for id, ready := range in.Nodes {
		switch p, reports := s.peers[id]; {
		case id == s.self:
		case reports && agrees(p.Report):
			balance++
		case reports || ready:
			balance--
		}
	}
	return balance
}

func (s *seat) backing(in Input) int {
	return s.support(in, func(r Report) bool { return r.Holder == s.self })
}

// defend keeps, changes or ends this node's claim.
//
// A handover has these steps: the holder marks its claim as Leaving; the successor sends its claim, takes over the
// open connections, adds the address and announces it. The old holder ends its claim as soon as it hears the new one,
// and lingers. Its kernel must lose the address at once. An ARP or NDP packet from it would draw a client back, and
// neither node knows the connections that the client then opens through the other.
func (s *seat) defend(in Input) {
	holds := s.claim.Term != 0
	backing := s.backing(in)
	backed := track(&s.backed, holds && backing > 0, in.Now)
	track(&s.unbacked, holds && (backing < 0 || backing == 0 && s.claim.Weak), in.Now)
	waited := track(&s.leaving, holds && s.Unfit != "", in.Now)
	if s.Unplugged {
		s.claim, s.lingers = Claim{}, time.Time{}
	}
	if s.claim.Term == 0 || in.Now.After(s.settles) {
		s.settles = time.Time{}
	}
	if s.claim.Term == 0 {
		return
	}
	s.claim.Leaving = s.unfit() != ""
	if s.claim.Leaving && s.Unfit == "" {
		s.yielded = in.Now
	}
	s.claim.Away = in.Restarting && !s.claim.Leaving
	s.claim.Weak = s.claim.Weak && backed < confirmation
	// In a partition, only a probe shows that the other side has the address.
	rivalAnswers := s.doubts(in.Now) && s.probe.says(true, s.unbacked.Add(silence), in.Now)
	switch {
	case s.holders()[0].Node != s.self, rivalAnswers:
		s.claim, s.lingers = Claim{}, in.Now.Add(Linger)
		if s.Routed {
			s.lingers = in.Now.Add(routedLinger)
		}
	case waited > successorWait:
		s.claim = Claim{}
	}
}

// contested reports whether another claim has ended or a node has returned since the last call of announces.
func (s *seat) contested() bool {
	return s.claim.Term != 0 && (len(s.holders())-1 < s.rivals || len(s.peers) > s.heard)
}

// doubts reports whether this holder has been without a majority for so long that it may be cut off.
func (s *seat) doubts(now time.Time) bool {
	return !s.unbacked.IsZero() && now.Sub(s.unbacked) > silence
}

// contend claims an address that needs a holder, when it is this node's turn. It adds the address to the load of the
// best candidate, so that several addresses go to different nodes.
func (s *seat) contend(in Input, load map[api.NodeID]int) {
	holders := s.holders()
	handover := len(holders) > 0 && holders[0].Leaving
	s.successor = ""
	if !handover && !s.vacant(in.Now) {
		s.open, s.agreed = time.Time{}, time.Time{}
		return
	}
	candidates := s.candidates(load)
	if handover {
		candidates = s.successorFirst(candidates, holders[0].Node)
	}
	if len(candidates) > 0 {
		load[candidates[0]]++
	}
	rank := slices.Index(candidates, s.self)
	fit := rank >= 0 && !in.Restarting
	votes := s.support(in, func(r Report) bool { return r.Vacant })
	myTurn := time.Duration(rank) * turn
	open := track(&s.open, fit, in.Now)
	agreed := track(&s.agreed, fit && (handover || votes > 0), in.Now)
	wait := minorityWait
	if votes == 0 {
		wait = halfWait
	}
	switch {
	case !fit:
	case !s.agreed.IsZero():
		if agreed >= myTurn {
			s.take(handover && holders[0].Weak, in.Now)
			if handover && in.Now.Sub(s.yielded) < settling {
				s.settles = in.Now.Add(settling)
			}
		}
	case open >= wait+myTurn && !s.heldForOthers() && (s.Routed || s.probe.says(false, s.open, in.Now)):
		s.take(true, in.Now)
	}
}

func (s *seat) vacant(now time.Time) bool { return len(s.holders()) == 0 && !now.Before(s.listens) }

// heldForOthers reports whether another node still hears a holder.
func (s *seat) heldForOthers() bool {
	for _, p := range s.peers {
		if p.Holder != "" && p.Holder != s.self {
			return true
		}
	}
	return false
}

// candidates returns the nodes that can hold the address, the best first.
func (s *seat) candidates(load map[api.NodeID]int) (nodes []api.NodeID) {
	if s.unfit() == "" {
		nodes = append(nodes, s.self)
	}
	for id, p := range s.peers {
		if p.Unfit == "" {
			nodes = append(nodes, id)
		}
	}
	slices.SortFunc(nodes, func(a, b api.NodeID) int { return cmp.Or(load[a]-load[b], cmp.Compare(a, b)) })
	return nodes
}

// successorFirst moves the node that a leaving holder has named to the front. The holder names its first better one.
func (s *seat) successorFirst(candidates []api.NodeID, holder api.NodeID) []api.NodeID {
	at := slices.Index(candidates, s.peers[holder].Successor)
	if holder == s.self {
		if at = slices.IndexFunc(candidates, func(id api.NodeID) bool { return slices.Contains(s.Better, id) }); at >= 0 {
			s.successor = candidates[at]
		}
	}
	if at < 0 {
		return candidates
	}
	return slices.Concat(candidates[at:at+1], candidates[:at], candidates[at+1:])
}

func (s *seat) take(weak bool, now time.Time) {
	s.term++
	s.claim = Claim{Term: s.term, Since: now.UTC().Round(0), Weak: weak}
	s.open, s.agreed = time.Time{}, time.Time{}
	s.startBurst(now)
}

// probes reports whether a decision depends on whether another machine answers for the address.
func (s *seat) probes(in Input) bool {
	if s.Routed || s.Unplugged {
		return false
	}
	if s.claim.Term != 0 {
		return s.doubts(in.Now)
	}
	holders := s.holders()
	return len(holders) > 0 && holders[0].Away || !s.open.IsZero() && s.agreed.IsZero()
}

func (s *seat) report(now time.Time) Report {
	r := Report{Addr: s.Addr, Claim: s.claim, Term: s.term, Unfit: s.unfit(), Vacant: s.vacant(now), Successor: s.successor}
	if holders := s.holders(); len(holders) > 0 {
		r.Holder = holders[0].Node
	}
	return r
}
