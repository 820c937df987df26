package leader

import (
	"context"
	"log/slog"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// Group adapts the Raft group to the nodes' roles while this manager leads. A manager gets its vote
// once it has caught up. Changed addresses are updated, and former managers removed.
type Group struct {
	Replica *Replica
	Tracker *Tracker
	// Applied asks a manager for the last log index that it has applied.
	Applied func(ctx context.Context, node *api.Node) (api.Index, error)
	Log     *slog.Logger
}

const (
	// groupLook is the minimum time between two comparisons of group and roles.
	groupLook = 200 * time.Millisecond
	// groupIdle is the maximum time between two comparisons if the state does not change: this
	// manager may have become the leader.
	groupIdle = time.Second
	// groupTimeout limits a question to a manager, and a change of the group.
	groupTimeout = 2 * time.Second
	// caughtUp is how many entries a manager may lack when it gets its vote: entries keep coming
	// while it answers.
	caughtUp = 256
)

// Run compares the group with the roles until ctx ends.
func (g *Group) Run(ctx context.Context) error {
	for {
		changed := g.Replica.Changed()
		if g.look(ctx) {
			select {
			case <-changed:
			case <-time.After(groupIdle):
			case <-ctx.Done():
			}
		}
		if !wait.Sleep(ctx, groupLook) {
			return nil
		}
	}
}

// look takes a step if this manager leads and the group does not match the roles. It reports
// whether there was nothing to do.
func (g *Group) look(ctx context.Context) (alike bool) {
	leads, snap := g.Replica.Leads(g.Tracker), g.Replica.Snapshot()
	if !leads || snap.Cluster == nil {
		return true // a follower's state may lack a new manager
	}
	alike, err := g.step(ctx, snap)
	if err != nil && ctx.Err() == nil {
		g.Log.Warn("cannot change the managers' Raft group", "err", err)
	}
	return alike
}

// step makes at most one change, because the next depends on its result. It reports whether there
// was nothing to change.
func (g *Group) step(ctx context.Context, snap *api.Snapshot) (alike bool, err error) {
	stats := g.Replica.Raft.Stats()
	remove, moved, waiting := planGroup(snap, stats.Peers)
	var ready *api.Node
	if remove == "" && moved == nil {
		ready = g.firstReady(ctx, waiting)
	}
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	switch {
	case remove != "":
		if leader, _, _ := g.Replica.Raft.Leader(); leader == remove {
			return false, g.Replica.Raft.TransferLeadership(ctx) // the next leader removes this manager
		}
		g.Log.Info("removing a former manager from the Raft group", "node", remove)
		return false, g.Replica.Raft.RemoveFromGroup(ctx, remove)
	case moved != nil:
		g.Log.Info("a manager has a new address", "node", moved.Hostname, "to", moved.APIAddr())
		if stats.Votes(moved.ID) {
			return false, g.Replica.Raft.Promote(ctx, moved.ID, moved.APIAddr())
		}
		return false, g.Replica.Raft.AddToGroup(ctx, moved.ID, moved.APIAddr())
	case ready != nil:
		g.Log.Info("a manager has caught up and gets its vote", "node", ready.Hostname)
		return false, g.Replica.Raft.Promote(ctx, ready.ID, ready.APIAddr())
	}
	return len(waiting) == 0, nil
}

// firstReady returns the first node that has caught up and is still a manager after its answer; nil
// if there is none.
func (g *Group) firstReady(ctx context.Context, waiting []*api.Node) *api.Node {
	for _, node := range waiting {
		latest := g.Replica.Raft.Stats().CommitIndex
		applied, err := g.applied(ctx, node)
		if now := g.Replica.Snapshot().Nodes[node.ID]; now == nil || now.Role != api.RoleManager {
			continue
		}
		if err == nil && applied > 0 && applied+caughtUp >= latest {
			return node
		}
		g.Log.Debug("a manager has not caught up", "node", node.Hostname, "applied", applied, "of", latest, "err", err)
	}
	return nil
}

// applied asks a manager with a timeout of its own, so that a lost manager does not use up the time
// for the others.
func (g *Group) applied(ctx context.Context, node *api.Node) (api.Index, error) {
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	return g.Applied(ctx, node)
}

// planGroup compares the group with the roles. It returns a node to remove and a manager with a new
// address, if any, and the managers without a vote.
func planGroup(snap *api.Snapshot, peers []consensus.Peer) (remove api.NodeID, moved *api.Node, waiting []*api.Node) {
	for _, p := range peers {
		node := snap.Nodes[p.ID]
		switch {
		case node == nil || node.Role != api.RoleManager:
			remove = p.ID
		case p.Addr != node.APIAddr():
			moved = node
		case !p.Voter:
			waiting = append(waiting, node)
		}
	}
	return remove, moved, waiting
}
