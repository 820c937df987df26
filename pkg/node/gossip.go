package node

import (
	"bytes"
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/agent/membership"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/node/identity"
)

const (
	// hintLife limits how long a hint that a task has died is believed. The state confirms a true
	// one much sooner; after a false one, the task has recovered.
	hintLife = 15 * time.Second
	maxHints = 4096
)

// gossip implements agent.Gossip: it reports suspected nodes, and tasks that halt or have died.
type gossip struct {
	base
	wait.Signal // wakes the agent
	self        api.NodeID
	members     *membership.Members
	view        func() *api.Snapshot // nil before the first contact with a manager
	rekeyed     func()               // called when the node uses other keys
	cutOff      atomic.Bool          // see setCutOff

	mu            sync.Mutex
	died, halting taskHints
}

// taskHints has the time at which the last hint about each task arrived.
type taskHints map[api.TaskID]time.Time

func newGossip(b base, self api.NodeID, members *membership.Members, view func() *api.Snapshot, rekeyed func()) *gossip {
	return &gossip{base: b, self: self, members: members, view: view, rekeyed: rekeyed, died: taskHints{}, halting: taskHints{}}
}

// Suspects implements agent.Gossip.
func (g *gossip) Suspects() map[api.NodeID]bool {
	suspects := g.dead()
	for _, id := range g.members.Emptied() {
		suspects[id] = true
	}
	if view := g.view(); view != nil && g.cutOff.Load() {
		for id := range view.Nodes {
			suspects[id] = true
		}
		delete(suspects, g.self)
	}
	return suspects
}

// setCutOff makes all other nodes suspects, or ends that. Probes would take seconds for each node, because a node
// that gets no answers slows them down.
func (g *gossip) setCutOff(cutOff bool) {
	if g.cutOff.Swap(cutOff) != cutOff {
		g.Wake()
	}
}

// dead returns the nodes that are believed dead.
func (g *gossip) dead() map[api.NodeID]bool {
	suspects := make(map[api.NodeID]bool)
	known := g.members.Alive()
	for id, alive := range known {
		if !alive {
			suspects[id] = true
		}
	}
	unanswered, view := g.members.Unanswered(), g.view()
	if view == nil || len(unanswered) == 0 {
		return suspects
	}
	for id, n := range view.Nodes {
		if !known[id] && unanswered[gossipAddr(n)] {
			suspects[id] = true
		}
	}
	return suspects
}

func gossipAddr(n *api.Node) string { return netip.AddrPortFrom(n.Addr, n.GossipPort).String() }

// Died implements agent.Gossip.
func (g *gossip) Died() map[api.TaskID]bool { return g.tasksIn(g.died) }

// Halting implements agent.Gossip.
func (g *gossip) Halting() map[api.TaskID]bool { return g.tasksIn(g.halting) }

func (g *gossip) tasksIn(hints taskHints) map[api.TaskID]bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make(map[api.TaskID]bool, len(hints))
	for id := range hints {
		out[id] = true
	}
	return out
}

// Broadcast implements agent.Gossip. Repeated calls renew the hint on all nodes, because the state cannot confirm it
// while the task's engine is stopped, or without a leader.
func (g *gossip) Broadcast(task api.TaskID) {
	g.mu.Lock()
	noted, known := g.died[task]
	g.mu.Unlock()
	if !known {
		g.note(g.died, task)
		g.members.Broadcast(task)
	} else if time.Since(noted) > hintLife/5 {
		g.note(g.died, task)
		g.members.Remind(task)
	}
}

// AnnounceHalt implements agent.Gossip.
func (g *gossip) AnnounceHalt(task api.TaskID) {
	g.note(g.halting, task)
	g.members.AnnounceHalt(task)
}

// SetKeys implements agent.Gossip. The managers continue a rotation when every node has
// reported its new keys.
func (g *gossip) SetKeys(keys [][]byte) {
	id := g.id.Get()
	if slices.EqualFunc(id.GossipRing(), keys, bytes.Equal) {
		return
	}
	err := g.members.SetKeys(keys)
	if err == nil {
		err = g.id.Update(func(id *identity.Identity) { id.GossipKey, id.OtherGossipKeys = keys[0], keys[1:] })
	}
	if err != nil {
		g.log.Error("cannot use the cluster's gossip keys", "err", err)
		return
	}
	g.rekeyed()
}

// note records or renews a hint. Only a new one wakes the agent, which then plans the whole network.
func (g *gossip) note(hints taskHints, task api.TaskID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := hints[task]; !known {
		if len(hints) >= maxHints {
			clear(hints)
		}
		g.Wake()
	}
	hints[task] = time.Now()
}

// expire drops the old hints and wakes the agent.
func (g *gossip) expire(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, hints := range []taskHints{g.died, g.halting} {
		if len(hints) > 0 {
			maps.DeleteFunc(hints, func(_ api.TaskID, heard time.Time) bool { return now.Sub(heard) > hintLife })
			g.Wake()
		}
	}
}

// run collects hints and changes of the members until ctx ends.
func (g *gossip) run(ctx context.Context) error {
	changed := g.members.Changed()
	ticker := time.NewTicker(hintLife / 3)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-ticker.C:
			g.expire(now)
		case task := <-g.members.Hints():
			g.note(g.died, task)
		case task := <-g.members.Halts():
			g.note(g.halting, task)
		case <-changed:
			changed = g.members.Changed() // before the agent wakes, so that no change is missed
			g.Wake()
		}
	}
}
