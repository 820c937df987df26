package model

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// raftNode is a running manager's part of the group. It implements leader.Raft.
type raftNode struct {
	*group
	daemon  *daemon
	id      api.NodeID
	disk    *raftDisk
	store   *store.Store
	timeout time.Duration

	stopped     bool
	term, leads uint64 // leads: the term, if it believes that it leads
	follows     *raftNode
	lastContact time.Time
	changed     wait.Signal

	applied    int // entries of the log
	hasApplied bool
	startedAt  int           // entries on the disk at the start
	ahead      time.Duration // see ClockAhead, but for the jumps of this clock
	stamped    bool

	queue    []*proposal
	flushing bool
	answered wait.Signal
}

type proposal struct {
	entry
	at    time.Time
	done  bool
	index api.Index
	err   error
}

// openRaft starts with the disk's snapshot. As in Raft, the entries after it are applied once there is a leader.
func (d *daemon) openRaft() *raftNode {
	disk := d.identity.raft
	n := &raftNode{
		group: disk.group, daemon: d, id: d.identity.Node, disk: disk, store: store.New(), applied: disk.covered, startedAt: disk.have,
		timeout: cmp.Or(d.identity.election, api.DefaultElectionTimeout),
	}
	if disk.snapshot != nil {
		must(n.store.Restore(bytes.NewReader(disk.snapshot)))
	}
	n.nodes = append(n.nodes, n)
	n.disturb()
	return n
}

// stop ends the node. It may have saved a snapshot just before.
func (n *raftNode) stop() {
	if n.applied > n.disk.covered && n.ctx.Err() == nil && !n.dice.oneIn("no snapshot", 4) {
		n.disk.snapshot, n.disk.covered = save(n.store), n.applied
	}
	n.stopped = true
	n.quit()
}

func save(state *store.Store) []byte {
	var saved bytes.Buffer
	write, err := state.Save()
	must(err)
	must(write(&saved))
	return saved.Bytes()
}

// stepDown makes the node a follower, if it leads that term.
func (n *raftNode) stepDown(term uint64) {
	if term == 0 || n.leads != term {
		return
	}
	for _, p := range n.queue {
		p.done, p.err = true, fmt.Errorf("%w: leadership lost", consensus.ErrOutcomeUnknown)
	}
	n.leads, n.queue = 0, nil
	n.answered.Wake()
	n.changed.Wake()
}

// diskTime draws how long the machine needs to store entries.
func (n *raftNode) diskTime() time.Duration {
	if n.daemon.slowDisk {
		return n.dice.between("disk "+n.daemon.name, 20*time.Millisecond, 600*time.Millisecond)
	}
	return n.dice.between("disk "+n.daemon.name, time.Millisecond, 6*time.Millisecond)
}

// receive takes the leader's log, and applies it a little later.
func (n *raftNode) receive() {
	n.installOrigin()
	n.disk.have, n.disk.peers, n.term = len(n.log), n.peers, n.group.term
	if n.applied < n.disk.have {
		n.after(n.diskTime(), func() { _ = n.apply() })
	}
}

// apply applies the entries on the disk, and returns the answer to the last one.
func (n *raftNode) apply() (answer error) {
	for !n.stopped && n.applied < n.disk.have {
		e := n.log[n.applied]
		n.applied++
		answer = nil
		if e.data == nil {
			continue
		}
		answer, _ = n.store.Apply(n.index(n.applied), e.data).(error)
		n.hasApplied = true
		if n.applied > n.startedAt {
			n.ahead, n.stamped = -e.ahead, true
		}
	}
	return answer
}

func (n *raftNode) flushSoon() {
	if !n.flushing && len(n.queue) > 0 {
		n.flushing = true
		n.after(n.diskTime(), n.flush)
	}
}

// flush commits the proposals, if a majority answers.
func (n *raftNode) flush() {
	n.flushing = false
	if n.leader != n || !n.hasQuorum(n) {
		return
	}
	var late []*proposal // of this instant: they come before or after the timer, as Go likes
	slices.SortStableFunc(n.queue, func(a, b *proposal) int { return cmp.Or(a.at.Compare(b.at), bytes.Compare(a.data, b.data)) })
	for _, p := range n.queue {
		if p.at.Equal(time.Now()) {
			late = append(late, p)
			continue
		}
		p.err = n.commit(p.entry)
		p.done, p.index = true, n.index(len(n.log))
	}
	n.queue = late
	n.replicate()
	n.answered.Wake()
	n.flushSoon()
}

// propose waits until an entry is committed.
func (n *raftNode) propose(ctx context.Context, e entry) (api.Index, error) {
	if n.leads == 0 {
		return 0, consensus.ErrNotLeader
	}
	e.ahead = time.Duration(n.daemon.clock.ahead.Load())
	p := &proposal{entry: e, at: time.Now()}
	n.queue = append(n.queue, p)
	n.flushSoon()
	if !n.await(ctx, &n.answered, func() bool { return p.done }) {
		return 0, gaveUp(ctx)
	}
	return p.index, p.err
}

func gaveUp(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%w: %w", consensus.ErrNoQuorum, ctx.Err())
	}
	return context.Cause(ctx)
}

func (n *raftNode) knownLeader() *raftNode {
	if n.leads != 0 {
		return n
	}
	return n.follows
}

// ownStats has the group's members as this manager knows them.
func (n *raftNode) ownStats() consensus.Stats { return consensus.Stats{Peers: n.disk.peers} }

func (n *raftNode) peerAddrs() (addrs []string) {
	for _, p := range n.disk.peers {
		addrs = append(addrs, p.Addr)
	}
	return addrs
}

// changePeers commits a change of the group's members.
func (n *raftNode) changePeers(ctx context.Context, edit func([]consensus.Peer) []consensus.Peer) error {
	_, err := n.propose(ctx, entry{regroup: edit})
	return err
}

func without(peers []consensus.Peer, id api.NodeID) []consensus.Peer {
	return slices.DeleteFunc(peers, func(p consensus.Peer) bool { return p.ID == id })
}
