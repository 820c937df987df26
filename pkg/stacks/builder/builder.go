// Package builder lends a node's Docker Engine to an admin's command line, which builds images with it. Deployers
// cannot use it: the engine gives control of the node.
package builder

import (
	"context"
	"errors"
	"net"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what the feature needs from its node.
type Config struct {
	DialEngine func(context.Context) (net.Conn, error)
}

// New returns the feature.
func New(cfg Config) feature.Feature {
	return feature.Feature{
		Name: "builder",
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			rpc.ServeDuplex(mux, api.CallBuilder, func(ctx context.Context, req *api.BuilderRequest, user *rpc.Duplex) error {
				return relay(ctx, m, req.Node, user)
			})
		},
		ServeNode: func(mux *rpc.Mux) { rpc.ServeDuplex(mux, api.CallNodeBuilder, cfg.serve) },
	}
}

// relay connects a user with a node.
func relay(ctx context.Context, m *feature.Manager, id api.NodeID, user *rpc.Duplex) error {
	n, err := find.Node(m.Replica.Snapshot(), string(id))
	if err != nil {
		return err
	}
	node, err := rpc.Open(ctx, m.Peers.Node(n), api.CallNodeBuilder, &api.Empty{})
	if err == nil {
		err = rpc.Relay(ctx, user, node)
	}
	if _, answered := errors.AsType[*api.Error](err); err == nil || answered {
		return err
	}
	return api.Errorf(api.CodeUnavailable, "lost the connection to node %s: %v", n.Hostname, err) // another manager may reach it
}

// serve connects a manager with this node's engine.
func (cfg Config) serve(ctx context.Context, _ *api.Empty, stream *rpc.Duplex) error {
	engine, err := cfg.DialEngine(ctx)
	if err != nil {
		return api.Errorf(api.CodeConflict, "%v", err) // CodeUnavailable would mean that the node was lost
	}
	defer engine.Close()
	if err := stream.Send(&rpc.Frame{Kind: api.FrameAttached}); err != nil {
		return err
	}
	return rpc.Splice(stream, engine)
}
