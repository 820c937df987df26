package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/rpc"
)

// bootstrap creates the Raft group and the first state of a new cluster.
func (g *manager) bootstrap(ctx context.Context, cluster *api.Cluster) error {
	if err := g.raft.Bootstrap(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ownWorkLimit)
	defer cancel()
	if _, _, err := g.raft.WaitLeader(ctx); err != nil {
		return err
	}
	first := g.worker.describeSelf(ctx)
	first.JoinedAt = time.Now().UTC().Round(0)
	if _, err := g.replica.Commit(ctx, []api.Change{{Cluster: cluster}, {Node: first}}); err != nil {
		return fmt.Errorf("write the cluster's first state: %w", err)
	}
	return nil
}

// unfinished is the error for a manager whose membership in the Raft group is unknown.
type unfinished struct{ error }

// joinGroup adds this manager to the Raft group through another one, and waits for its vote. After
// an error of the type unfinished, finishJoin continues.
func (g *manager) joinGroup(ctx context.Context, remote string) error {
	err := g.addMember(ctx, remote)
	if err == nil {
		err = g.awaitVote(ctx)
	}
	switch api.CodeOf(err) {
	case api.CodeInvalid, api.CodeDenied, api.CodeNotFound:
		return fmt.Errorf("join through %s: %w", remote, err)
	}
	if err == nil {
		err = g.id.Update(func(id *identity.Identity) { id.AwaitsVote = false })
	}
	if err != nil {
		return unfinished{fmt.Errorf("this node was admitted, but may not be among the managers yet; it keeps trying (see `orch info`): %w", err)}
	}
	g.worker.useOwnManager(g.addr)
	return nil
}

// votePoll is the interval at which a new manager checks its progress.
const votePoll = 50 * time.Millisecond

// addMember asks a manager to add this one to the Raft group, until there is a leader.
func (g *manager) addMember(ctx context.Context, remote string) error {
	ctx, cancel := context.WithTimeout(ctx, enrollTimeout)
	defer cancel()
	for {
		_, err := rpc.Do(ctx, g.peers.Manager(remote), api.CallAddToGroup, &api.AddToGroupRequest{Node: g.self.Node})
		if api.CodeOf(err) != api.CodeUnavailable || !wait.Sleep(ctx, votePoll) {
			return err
		}
	}
}

// awaitVote waits for the cluster's state and for a vote, which follows the state. The wait goes on while a leader calls
// this manager, because a slow machine needs long to store a large state.
func (g *manager) awaitVote(ctx context.Context) error {
	began := time.Now()
	for {
		known, group := g.replica.Snapshot().Nodes[g.self.Node] != nil, g.raft.Stats()
		if known && group.Votes(g.self.Node) {
			return nil
		}
		if err := whyNoVote(time.Since(began), time.Since(group.LastContact), known, g.addr); err != nil {
			return err
		}
		if !wait.Sleep(ctx, votePoll) {
			return fmt.Errorf("wait for a vote: %w", context.Cause(ctx))
		}
	}
}

// whyNoVote returns the error that ends the wait of a new manager at addr, or nil if the wait goes on. silence is the time since
// a leader's last call.
func whyNoVote(waited, silence time.Duration, hasState bool, addr string) error {
	missing := "the managers have not given this one a vote yet"
	if !hasState {
		missing = "the cluster's state did not arrive"
	}
	switch {
	case min(waited, silence) > enrollTimeout:
		return api.Errorf(api.CodeUnavailable, "%s, and no leader has called for %v: can the managers reach %s?", missing, enrollTimeout, addr)
	case waited > ownWorkLimit:
		return api.Errorf(api.CodeUnavailable, "%s after %v, although a leader calls: check this node's disk and link with `orch doctor`", missing, ownWorkLimit)
	}
	return nil
}

// finishJoin repeats joinGroup through all known managers until it succeeds.
func (g *manager) finishJoin(ctx context.Context) error {
	for i := 0; ctx.Err() == nil; i++ {
		others := slices.DeleteFunc(slices.Clone(g.id.Get().Managers), func(addr string) bool { return addr == g.addr })
		if len(others) == 0 {
			return nil
		}
		err := g.joinGroup(ctx, others[i%len(others)])
		if err == nil {
			return nil
		}
		g.log.Warn("cannot join the managers", "err", err)
		wait.Sleep(ctx, time.Second)
	}
	return nil
}
