package rig

import (
	"context"
	"net"
	"path/filepath"
	"sync/atomic"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/feed"
	"github.com/orch-dev/orch/pkg/frontdoor/keeper"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/rpc"
)

// probe is the daemon of the measured node. Its parts are connected as in pkg/node.
type probe struct {
	node  api.NodeID
	agent *agent.Agent
	plane *dataplane.Dataplane
	names agent.Names
	doors *keeper.Keeper
	views atomic.Int64
}

func openProbe(ctx context.Context, first order) (handler, error) {
	p, dir := &probe{node: first.Join.Node.ID}, first.Config.Dir
	link, err := net.InterfaceByName(taskLink)
	if err != nil {
		return nil, err
	}
	directory, pool, err := connect(first.Join)
	if err != nil {
		return nil, err
	}
	if p.plane, p.names, err = openNetwork(ctx, dir, dataplane.Config{PinDir: filepath.Join(dir, "bpf", "orch"), Uplink: uplink}); err != nil {
		return nil, err
	}
	if p.doors, err = keeper.Listen(doorSocket(dir), errorLog); err != nil {
		return nil, err
	}
	supply := feed.New(p.node, p.doors, func() *rpc.Client { return pool.Manager(directory.Addr()) }, errorLog)
	cfg := agentConfig(first.Join, link.Index)
	cfg.Dataplane, cfg.Names, cfg.Follower = p.plane, withoutSockets{p.names}, supply
	cfg.Managers = tapped{directory, func(u *api.StateUpdate) {
		if u.Reset {
			p.views.Add(1)
		}
	}}
	p.agent = agent.New(cfg)
	background(ctx, "flows", func(ctx context.Context) error { return p.plane.Run(ctx, errorLog) })
	background(ctx, "the front door's secrets", supply.Run)
	background(ctx, "agent", p.agent.Run)
	return p.handle, nil
}

func (p *probe) handle(ctx context.Context, o order) (res answer, err error) {
	res.Views = int(p.views.Load())
	if o.Expect != nil {
		res.Sample.NodeHeap = liveHeap()
		err = p.verify(ctx, o.Expect)
	}
	return res, err
}
