// Package addressholder decides which node holds each floating address. Every node runs an Election, and the nodes
// exchange Reports. No leader and no quorum is needed. The package is pure: messages, probes and the time are inputs.
//
// An address is vacant for a node when the holder's reports stop, and sooner if gossip suspects the holder. If most nodes
// agree, the best candidate claims the address with the next term. Without that majority the node itself may be cut
// off. It then asks the network first, and makes a weak claim, which loses against a healthy holder.
package addressholder

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// Heartbeat is how often a node sends its reports, and renews its addresses in the kernel.
	Heartbeat = time.Second
	// Lifetime is how long the kernel keeps an address that is not renewed.
	Lifetime = 5 * time.Second
	// RestartGrace is how long a holder keeps its addresses after it has announced a restart of its daemon.
	RestartGrace = 15 * time.Second

	silence = 3 * time.Second          // a report is valid for this long
	overdue = Heartbeat + Heartbeat/10 // or for this long, if gossip suspects its node
	warmUp  = 1500 * time.Millisecond  // a node listens for this long before it calls a new address vacant
	turn    = 400 * time.Millisecond   // a candidate waits for this long for each better one
	// Without a majority, a candidate first waits for further votes: briefly if half of the nodes agree, as for the
	// survivor of two.
	halfWait     = 200 * time.Millisecond
	minorityWait = 3 * time.Second
	probeLife    = time.Second     // a probe's result is valid for this long
	confirmation = 3 * time.Second // a weak claim becomes a normal one when a majority has backed it for this long
	// Linger is how long a node serves the packets that still reach it after another node has taken the address.
	// The successor may need a second to learn the open connections, and clients a second to follow.
	Linger = 2 * time.Second
	// routedLinger replaces Linger for a routed address: the provider needs time to change the route.
	routedLinger = time.Minute
	// successorWait is how long a holder that must hand over waits for a successor.
	successorWait = 3 * time.Second
	// settling is how long an address stays although there is a better node, if it has come back within that time.
	// Otherwise it would follow each exit of a service that keeps crashing. An update stops each node's task only once.
	settling = 30 * time.Second
)

// Claim says that a node holds an address. The zero value is no claim.
type Claim struct {
	Term  uint64    `json:"term"`
	Since time.Time `json:"since"` // by the holder's clock; only for display
	// Weak: the claim was made without a majority.
	Weak bool `json:"weak,omitempty"`
	// Leaving: the holder waits for a successor.
	Leaving bool `json:"leaving,omitempty"`
	// Away: the holder's daemon restarts.
	Away bool `json:"away,omitempty"`
	// Chosen: a user has chosen the holder although other nodes are better.
	Chosen bool `json:"chosen,omitempty"`
}

// Holder is a node with its claim.
type Holder struct {
	Node api.NodeID
	Claim
}

// compareHolders orders claims, the winner first.
func compareHolders(a, b Holder) int {
	last := func(flag bool) int {
		if flag {
			return 1
		}
		return 0
	}
	return cmp.Or(last(a.Leaving)-last(b.Leaving), last(a.Weak)-last(b.Weak), cmp.Compare(b.Term, a.Term), cmp.Compare(a.Node, b.Node))
}

// Report is what a node tells all others about one address.
type Report struct {
	Addr  netip.Addr `json:"addr"`
	Claim Claim      `json:"claim,omitzero"`
	Term  uint64     `json:"term,omitempty"`  // the highest that the node knows
	Unfit string     `json:"unfit,omitempty"` // why the node cannot hold the address
	// Holder has the best claim that the node hears. Vacant is the node's vote that there is none.
	Holder api.NodeID `json:"holder,omitempty"`
	Vacant bool       `json:"vacant,omitempty"`
	// Successor is the better node for which a holder leaves. The other nodes may not know yet that it is better.
	Successor api.NodeID `json:"successor,omitempty"`
}

// Address is a floating address, and this node's fitness for it.
type Address struct {
	Addr   netip.Addr
	Routed bool   // neither announced nor probed
	Unfit  string // why this node cannot hold the address; a holder hands it over
	// Unplugged: the node has no working interface for the address, so a holder lets go at once. Unfit is set too.
	Unplugged bool
	// A port with mode: host is open only on nodes that run its service. Better has the nodes with more such ports
	// open than this node. This node gives the address to one of them, and keeps it until that node has taken it.
	Better []api.NodeID
	Lacks  string // names a port that is not open here, for users
}

// Input is what a node knows at one moment.
type Input struct {
	Now       time.Time
	Addresses []Address           // in the same order on all nodes
	Nodes     map[api.NodeID]bool // the cluster's nodes; false if the last known state says that the node is down
	Suspects  map[api.NodeID]bool // according to gossip
	// Restarting: this daemon is about to restart.
	Restarting bool
}

// Output is what the node must do, in this order.
type Output struct {
	Claimed []netip.Addr // only their holder may take over open connections
	Shared  []netip.Addr // claimed, and another node has not ended its claim yet
	// Contested are claimed addresses that another node may have served until now, or whose connections a node
	// could not tell. The holder takes their connections over again.
	Contested []netip.Addr
	Lingering []netip.Addr // serve their packets, but without ARP and NDP: see seat.defend

	Hold     []netip.Addr // the kernel must have exactly these
	Announce []netip.Addr // by ARP or NDP, now
	Probe    []netip.Addr // ask the network whether another machine answers, and call Probed
	Reports  []Report     // send them when they change, and with each Heartbeat
}

// Election is one node's part. It is not safe for concurrent use.
type Election struct {
	self     api.NodeID
	seats    map[netip.Addr]*seat
	suspects map[api.NodeID]bool // at the last step
	stepped  time.Time
}

// New returns the election of a node.
func New(self api.NodeID) *Election {
	return &Election{self: self, seats: make(map[netip.Addr]*seat)}
}

func (e *Election) seat(addr netip.Addr, now time.Time) *seat {
	if e.seats[addr] == nil {
		e.seats[addr] = &seat{self: e.self, Address: Address{Addr: addr}, peers: make(map[api.NodeID]heard), listens: now.Add(warmUp), changed: now}
	}
	return e.seats[addr]
}

// Hear takes another node's reports.
func (e *Election) Hear(from api.NodeID, reports []Report, now time.Time) {
	for _, r := range reports {
		if s := e.seats[r.Addr]; s != nil && from != e.self {
			s.peers[from] = heard{Report: r, at: now}
			s.term = max(s.term, r.Term, r.Claim.Term)
		}
	}
}

// Probed takes the result of a probe that began at a time.
func (e *Election) Probed(addr netip.Addr, answered bool, began time.Time) {
	if s := e.seats[addr]; s != nil {
		s.probe = probe{began, answered}
	}
}

// Resume continues a claim of the previous daemon, whose address is still in the kernel.
func (e *Election) Resume(addr netip.Addr, claim Claim, now time.Time) {
	s := e.seat(addr, now)
	s.claim, s.term = claim, claim.Term
}

// Take claims an address because a user asks for it. It returns why this node cannot, or "".
func (e *Election) Take(addr netip.Addr, now time.Time) (refusal string) {
	s := e.seats[addr]
	switch {
	case s == nil:
		return "does not know the address yet"
	case s.Unfit != "":
		return s.Unfit
	case s.claim.Term == 0 && now.Before(s.listens):
		return "does not know the present holder yet"
	case s.claim.Term == 0:
		s.take(false, now)
	}
	s.claim.Chosen = len(s.Better) > 0
	return ""
}

// Step decides. Call it after each other method, and several times a second.
func (e *Election) Step(in Input) Output {
	stalled := !e.stepped.IsZero() && in.Now.Sub(e.stepped) > Lifetime-Heartbeat
	seats := make(map[netip.Addr]*seat, len(in.Addresses))
	load := make(map[api.NodeID]int) // addresses by node
	for _, a := range in.Addresses {
		s := e.seat(a.Addr, in.Now)
		s.Address, seats[a.Addr] = a, s
		if stalled { // the kernel has dropped the address, and another node may have it
			s.claim, s.lingers, s.listens = Claim{}, time.Time{}, in.Now.Add(warmUp)
		}
		s.forget(in, e.suspects)
		s.defend(in)
		if holders := s.holders(); len(holders) > 0 && !holders[0].Leaving {
			load[holders[0].Node]++
		}
	}
	e.seats, e.suspects, e.stepped = seats, maps.Clone(in.Suspects), in.Now

	var out Output
	for _, a := range in.Addresses {
		s := seats[a.Addr]
		s.contend(in, load)
		switch lingers := in.Now.Before(s.lingers); {
		case s.claim.Term != 0:
			out.Claimed, out.Hold = append(out.Claimed, a.Addr), append(out.Hold, a.Addr)
		case lingers && a.Routed:
			out.Hold = append(out.Hold, a.Addr)
		case lingers:
			out.Lingering = append(out.Lingering, a.Addr)
		}
		if s.claim.Term != 0 && len(s.holders()) > 1 {
			out.Shared = append(out.Shared, a.Addr)
		}
		if s.contested() {
			out.Contested = append(out.Contested, a.Addr)
		}
		if s.announces(in) {
			out.Announce = append(out.Announce, a.Addr)
		}
		if s.probes(in) {
			out.Probe = append(out.Probe, a.Addr)
		}
		out.Reports = append(out.Reports, s.report(in.Now))
		if n := len(s.holders()); n != s.count {
			s.count, s.changed = n, in.Now
		}
	}
	return out
}

// Status is what a node knows about an address.
type Status struct {
	Holders []Holder  // the winner first
	Changed time.Time // when the number of holders last changed
	// Unfit has all nodes that report, with the reason why each cannot hold the address, or "".
	Unfit map[api.NodeID]string
}

// Status describes all addresses. The caller owns the result.
func (e *Election) Status() map[netip.Addr]Status {
	all := make(map[netip.Addr]Status, len(e.seats))
	for addr, s := range e.seats {
		unfit := map[api.NodeID]string{e.self: s.unfit()}
		for id, p := range s.peers {
			unfit[id] = p.Unfit
		}
		all[addr] = Status{Holders: s.holders(), Changed: s.changed, Unfit: unfit}
	}
	return all
}

// holders returns the valid claims, the winner first.
func (s *seat) holders() (holders []Holder) {
	if s.claim.Term != 0 {
		holders = append(holders, Holder{s.self, s.claim})
	}
	for id, p := range s.peers {
		if p.Claim.Term != 0 {
			holders = append(holders, Holder{id, p.Claim})
		}
	}
	slices.SortFunc(holders, compareHolders)
	return holders
}
