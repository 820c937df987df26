package model

import (
	"context"
	"io"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/node/recovery"
	"github.com/orch-dev/orch/pkg/rpc"
)

// serveRecovery adds the procedures of `orch cluster recover` and `restore`. Package recovery makes the decisions.
func (d *daemon) serveRecovery() {
	p := d.process
	rpc.Serve(d.mux, api.CallGroup, onManager(d, d.describeGroup))
	rpc.Serve(d.mux, api.CallSurvey, onManager(d, d.survey))
	rpc.Serve(d.mux, api.CallRecover, transition(p, p.recover))
	rpc.Serve(d.mux, api.CallRestoreFromStore, transition(p, p.restoreFromStore))
	rpc.ServeUpload(d.mux, api.CallRestore, func(ctx context.Context, req *api.RestoreRequest, content io.Reader) error {
		saved, err := recovery.Read(req, content)
		if err != nil {
			return err
		}
		defer p.enter()()
		return p.change(func() error { return p.restore(ctx, req, saved) })
	})
	rpc.Serve(d.mux, api.CallRestored, transition(p, func(context.Context, *api.Empty) (*api.RestoredCluster, error) {
		return new(p.restored), nil
	}))
}

func (d *daemon) survivor() recovery.Survivor {
	describe := func(context.Context) *api.Node {
		defer d.enter()()
		return d.describe(d.engine.running)
	}
	return recovery.Survivor{Node: d.identity.Node, Replica: d.manager.Replica, Peers: d.peers, Now: d.clock.Now, Describe: describe}
}

// describeGroup tells a node that is no member only the epoch.
func (d *daemon) describeGroup(ctx context.Context, g *manager) (*api.Group, error) {
	group, caller := g.raft.describe(), rpc.CallerOf(ctx)
	switch {
	case caller.Local || mayCall(d.agent.View(), caller.Node, api.Procedures[api.CallGroup.Path]):
		return &group, nil
	case group.Epoch == 0:
		return nil, api.Errorf(api.CodeDenied, "node %s is not a manager of this cluster (any more)", caller.Node)
	}
	return &api.Group{Epoch: group.Epoch}, nil
}

func (d *daemon) survey(ctx context.Context, g *manager) (survey *api.Survey, err error) {
	own, survivor, refused := g.raft.describe(), d.survivor(), d.refused()
	d.outside(func() {
		survey, err = survivor.Survey(ctx, consensus.Survived{Last: own.Last, Committed: own.Last}, own, refused)
	})
	return survey, err
}

// refused says why the other nodes refuse this one. The model's certificates do not expire.
func (d *daemon) refused() string {
	if d.agent != nil && d.agent.Refused() {
		return "this node was removed from the cluster"
	}
	return ""
}

func (p *process) recover(ctx context.Context, req *api.RecoverRequest) (*api.Survey, error) {
	d, g := p.daemon, p.daemon.manager
	if g == nil {
		return nil, d.noManager()
	}
	survey, err := d.survey(ctx, g)
	if err == nil {
		err = recovery.Check(survey, req)
	}
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil || g.raft.stopped {
		return nil, errDead
	}
	g.Tracker.Forget()
	_ = g.raft.apply()
	g.raft.found(survey.Epoch, g.raft.index(g.raft.applied), save(g.raft.store))
	d.identity.recovering = true
	survivor := d.survivor()
	if err := d.completeRecovery(); err != nil {
		d.spawn(func() { d.finishRecovery(g) })
		return nil, err
	}
	d.outside(func() { err = survivor.SettleVolumes(d.ctx, survey, req.Volumes) })
	return survey, err
}

// completeRecovery writes the new epoch and the only manager into the state.
func (d *daemon) completeRecovery() (err error) {
	survivor, epoch := d.survivor(), d.manager.raft.epoch
	d.outside(func() { err = survivor.BecomeOnlyManager(d.ctx, epoch) })
	if err == nil && !d.dead() {
		d.identity.recovering = false
	}
	return err
}

// finishRecovery repeats completeRecovery after a crash or an error.
func (d *daemon) finishRecovery(g *manager) {
	for !g.raft.stopped && d.completeRecovery() != nil {
		if !d.sleep(d.ctx, retryDelay) {
			return
		}
	}
}

func (p *process) restoreFromStore(ctx context.Context, req *api.RestoreFromStoreRequest) (*api.RestoredCluster, error) {
	var saved *recovery.Saved
	var err error
	stores := p.daemon.backupsConfig()
	p.outside(func() { saved, err = recovery.Fetch(ctx, stores, req) })
	if err != nil {
		return nil, err
	}
	err = p.restore(ctx, &req.RestoreRequest, saved)
	return new(p.restored), err
}

// restore makes the node the only manager of a saved state.
func (p *process) restore(ctx context.Context, req *api.RestoreRequest, saved *recovery.Saved) (err error) {
	var cluster *api.Cluster
	stores := p.daemon.backupsConfig()
	p.outside(func() { cluster, err = saved.Prepare(ctx, stores, req) })
	if err != nil {
		return err
	}
	if p.killed() || p.isMember() {
		return errMember
	}
	epoch := saved.NextEpoch(p.clock.Now())
	draft := func() {
		p.lead(cluster)
		p.identity.raft = &raftDisk{group: &group{world: p.world, epoch: epoch}}
	}
	var survivor recovery.Survivor
	err = p.enroll(draft, func(d *daemon) (err error) {
		survivor = d.survivor()
		var left *api.RestoredCluster
		d.outside(func() { left, err = saved.PrepareFor(ctx, survivor, d.apiAddr(), req.Force) })
		if err != nil || d.dead() {
			return err
		}
		p.restored = *left
		d.manager.Tracker.Forget()
		d.manager.raft.found(epoch, saved.Index(), save(saved.Store))
		d.outside(func() { err = survivor.BecomeOnlyManager(ctx, epoch) })
		return err
	})
	if err == nil {
		p.outside(func() { survivor.AwaitReady(ctx) })
	}
	return err
}
