package consensus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/pkg/api"
)

// Bootstrap makes the node the only manager of a new Raft group. It is called
// once in a cluster's life, on its first manager.
func (n *Node) Bootstrap() error {
	if err := n.raft.Load().BootstrapCluster(n.alone()).Error(); err != nil {
		return fmt.Errorf("bootstrap raft group: %w", err)
	}
	return nil
}

// alone is a group with this node as its only manager.
func (n *Node) alone() raft.Configuration {
	self := raft.Server{ID: raft.ServerID(n.cfg.ID), Address: raft.ServerAddress(n.cfg.Transport.Addr().String())}
	return raft.Configuration{Servers: []raft.Server{self}}
}

// AddToGroup adds the manager at addr to the group, without a vote, or changes its address.
// Only the leader can. A new manager must be listening already.
func (n *Node) AddToGroup(ctx context.Context, id api.NodeID, addr string) error {
	if !n.Stats().Has(id) {
		probe, err := n.cfg.Transport.dial(ctx, addr)
		if err != nil {
			return fmt.Errorf("add manager %s: it does not answer at %s: %w", id, addr, err)
		}
		probe.Close()
	}
	return n.await(ctx, "add manager "+string(id), func(r *raft.Raft, timeout time.Duration) raft.Future {
		return r.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, timeout)
	})
}

// Promote gives a manager of the group a vote. Only the leader can. The manager counts in the
// quorum from then on, so it should have the log already.
func (n *Node) Promote(ctx context.Context, id api.NodeID, addr string) error {
	return n.await(ctx, "promote manager "+string(id), func(r *raft.Raft, timeout time.Duration) raft.Future {
		return r.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, timeout)
	})
}

// RemoveFromGroup removes a manager from the group, if the group has it. Only the leader can.
func (n *Node) RemoveFromGroup(ctx context.Context, id api.NodeID) error {
	return n.await(ctx, "remove manager "+string(id), func(r *raft.Raft, timeout time.Duration) raft.Future {
		return r.RemoveServer(raft.ServerID(id), 0, timeout)
	})
}

// TransferLeadership transfers leadership to the most up-to-date follower, and returns
// when that follower leads. It fails without another voter.
func (n *Node) TransferLeadership(ctx context.Context) error {
	// Wait for proposals in progress: after a transfer, Raft does not learn their outcome.
	n.proposing.Lock()
	defer n.proposing.Unlock()
	for attempt := 1; ; attempt++ {
		err := n.wait(ctx, func(r *raft.Raft, _ time.Duration) raft.Future { return r.LeadershipTransfer() })
		if err == nil {
			return nil
		}
		if attempt == transferAttempts || ctx.Err() != nil || !n.IsLeader() {
			return fmt.Errorf("transfer leadership: %w", err)
		}
	}
}

// transferAttempts covers pooled connections that a follower closed when it restarted. Each fails one attempt.
const transferAttempts = 4

// Stats is a node's view of its Raft group.
type Stats struct {
	State string // leader, follower, candidate, shutdown
	Term  uint64
	// LastIndex is the newest entry in the log, CommitIndex the newest entry known to be
	// on a quorum, AppliedIndex the newest entry passed to the FSM.
	LastIndex    api.Index
	CommitIndex  api.Index
	AppliedIndex api.Index
	Peers        []Peer
	// LastContact is when a follower last heard from its leader; zero on the
	// leader and before the first contact.
	LastContact time.Time
	// DiskFaults has the voters whose disks store nothing, and this node if its disk does. Silent has the voters
	// that did not answer this node's last call. A node that follows a leader calls nobody, and knows only its own fault.
	DiskFaults map[api.NodeID]api.DiskFault
	Silent     []api.NodeID
}

// Peer is a manager of the group, this node included.
type Peer struct {
	ID    api.NodeID
	Addr  string
	Voter bool
}

// Has reports whether a node is in the group.
func (s Stats) Has(id api.NodeID) bool {
	return slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.ID == id })
}

// Votes reports whether a node is in the group with a vote.
func (s Stats) Votes(id api.NodeID) bool {
	return slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.ID == id && p.Voter })
}

// Counts reports whether a node's vote can be had. The vote of a manager that has moved cannot,
// until the group has its new address.
func (s Stats) Counts(node *api.Node) bool {
	return slices.Contains(s.Peers, Peer{ID: node.ID, Addr: node.APIAddr(), Voter: true})
}

// CanStore reports whether a quorum is left without the silent managers and those whose disks have a fault.
func (s Stats) CanStore() bool {
	var voters, storing int
	for _, p := range s.Peers {
		if !p.Voter {
			continue
		}
		voters++
		if s.DiskFaults[p.ID] == "" && !slices.Contains(s.Silent, p.ID) {
			storing++
		}
	}
	return storing >= api.Quorum(voters)
}

// StateLeader is Stats.State on the leader.
const StateLeader = "leader"

func stateName(state raft.RaftState) string {
	if state == raft.Leader {
		return StateLeader
	}
	return strings.ToLower(state.String())
}

// Stats returns the node's view of its group.
func (n *Node) Stats() Stats {
	r := n.raft.Load()
	s := Stats{
		State:        stateName(r.State()),
		Term:         r.CurrentTerm(),
		LastIndex:    api.Index(r.LastIndex()),
		CommitIndex:  api.Index(r.CommitIndex()),
		AppliedIndex: api.Index(r.AppliedIndex()),
	}
	if s.State != StateLeader {
		s.LastContact = r.LastContact()
	}
	for _, srv := range r.GetConfiguration().Configuration().Servers {
		s.Peers = append(s.Peers, Peer{ID: api.NodeID(srv.ID), Addr: string(srv.Address), Voter: srv.Suffrage == raft.Voter})
	}
	_, leader := r.LeaderWithID()
	follows := leader != "" && api.NodeID(leader) != n.cfg.ID
	for _, p := range s.Peers {
		last := n.answers.of(p.ID)
		switch {
		case p.ID == n.cfg.ID:
			last = answer{fault: n.fault()}
		case follows || !p.Voter:
			continue
		}
		s.note(p.ID, last)
	}
	return s
}

func (s *Stats) note(id api.NodeID, last answer) {
	if last.silent {
		s.Silent = append(s.Silent, id)
	}
	if last.fault == "" {
		return
	}
	if s.DiskFaults == nil {
		s.DiskFaults = map[api.NodeID]api.DiskFault{}
	}
	s.DiskFaults[id] = last.fault
}
