package model

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/control"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
)

// manager is what a manager runs besides the parts of every member.
type manager struct {
	*feature.Manager
	raft    *raftNode
	control *control.Server
	ctx     context.Context //nolint:containedctx // its life
	stop    context.CancelFunc
}

func (d *daemon) openManager() {
	ctx, stop := context.WithCancel(d.ctx)
	raft, random := d.openRaft(), entropy{d.world, "manager " + d.name}
	epoch := func() uint64 {
		defer d.enter()()
		return raft.epoch
	}
	m := &feature.Manager{
		Node: d.identity.Node, Replica: &leader.Replica{Store: raft.store, Raft: raft, Epoch: epoch}, Tracker: leader.NewTracker(), Peers: d.peers,
		Features: d.features, NewID: func() string { return api.NewID(random) }, Rand: random, Now: d.clock.Now, Log: d.log,
	}
	g := &manager{Manager: m, raft: raft, control: control.New(control.Config{Manager: m}), ctx: ctx, stop: stop}
	d.manager = g
	if d.identity.recovering {
		m.Tracker.Forget()
	}
	loop := leader.New(m.Replica, m.Tracker, m.Features.Steps(), m.NewID, m.Rand, m.Now, m.Log)
	loop.Probe = d.probe
	d.run(ctx, "manager", loop.Run)
	d.run(ctx, "group", (&leader.Group{Replica: m.Replica, Tracker: m.Tracker, Applied: g.appliedBy, Log: m.Log}).Run)
	d.run(ctx, "history", m.Replica.ForgetHistory)
	d.run(ctx, "events", g.control.Observe.RecordEvents)
	d.run(ctx, "liveness", func(ctx context.Context) error { return g.watchAlive(ctx, d.gossip) })
}

// work starts what depends on the agent, and continues what a restart has interrupted.
func (d *daemon) work(g *manager) {
	ctx, m := g.ctx, g.Manager
	for _, f := range m.Features {
		if f.RunManager != nil {
			d.run(ctx, f.Name, func(ctx context.Context) error { return f.RunManager(ctx, m) })
		}
		if f.RunLeader != nil {
			d.run(ctx, f.Name, func(ctx context.Context) error {
				return m.Replica.WhileLeading(ctx, m.Tracker, func(term context.Context) { f.RunLeader(term, m) })
			})
		}
	}
	if d.identity.awaitsVote {
		d.spawn(func() { d.finishJoin(g) })
	}
	if d.identity.recovering {
		d.spawn(func() { d.finishRecovery(g) })
	}
}

// handOver lets another manager lead, and waits for the calls in progress.
func (d *daemon) handOver() {
	if g := d.manager; g != nil {
		ctx, cancel := context.WithTimeout(d.ctx, 5*time.Second)
		defer cancel()
		d.outside(func() { _ = g.control.HandOver(ctx) })
	}
}

func (g *manager) appliedBy(ctx context.Context, node *api.Node) (api.Index, error) {
	info, err := rpc.Do(ctx, g.Peers.Manager(node.APIAddr()), api.CallRaft, &api.Empty{})
	if err != nil {
		return 0, err
	}
	return info.Applied, nil
}

// watchAlive tells the tracker which nodes are alive: the leader by Raft, the others by gossip.
func (g *manager) watchAlive(ctx context.Context, gossip *gossip) error {
	const leaderSilence = 500 * time.Millisecond
	var last api.NodeID // the last known leader
	for wait.Sleep(ctx, 250*time.Millisecond) {
		now, alive, heard := g.Now(), gossip.Alive(), g.raft.Stats().LastContact
		present, _, known := g.raft.Leader()
		if known {
			last = present
		}
		g.Tracker.Gossiped(alive, now)
		if oldest := now.Add(-leaderSilence); heard.Before(oldest) {
			heard = oldest
		}
		if last != g.Node && alive[last] {
			g.Tracker.LeaderHeard(last, heard)
		}
		g.Tracker.NoticeSilence(g.Replica.Snapshot(), leader.Hearing{Self: g.Node, Follows: known && present != g.Node}, now)
	}
	return nil
}
