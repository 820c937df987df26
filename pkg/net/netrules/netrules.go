// Package netrules is the feature behind the rules of the network: it keeps the blocks and the named lists, remembers
// which calls services make, checks new rules against them, and captures packets.
// pkg/plan/network plans the rules, and the kernel enforces them.
package netrules

import (
	"context"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what the feature needs from its node.
type Config struct {
	Ledger *Ledger
	// Capture sends the frames of a task, until ctx or the task ends.
	Capture func(ctx context.Context, task api.TaskID, send func(*api.Captured) error) error
}

// New returns the feature.
func New(cfg Config) feature.Feature {
	return feature.Feature{
		Name:      "rules of the network",
		Check:     check,
		Plan:      new(expiry).plan,
		Configure: configure,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			s := server{m, new(sync.Mutex)}
			rpc.Serve(mux, api.CallBlock, s.block)
			rpc.Serve(mux, api.CallBlocks, s.blocks)
			rpc.Serve(mux, api.CallSetList, s.setList)
			rpc.Serve(mux, api.CallRemoveList, s.removeList)
			rpc.Serve(mux, api.CallLists, s.lists)
			rpc.Serve(mux, api.CallList, s.list)
			rpc.Serve(mux, api.CallNetCalls, s.calls)
			rpc.ServeStream(mux, api.CallCapture, s.capture)
		},
		ServeNode: func(mux *rpc.Mux) {
			rpc.Serve(mux, callLedger, func(context.Context, *api.Empty) (*api.NetCalls, error) {
				calls, err := cfg.Ledger.Calls()
				return &api.NetCalls{Calls: calls}, err
			})
			rpc.ServeStream(mux, callCapture, func(ctx context.Context, req *taskRef, send func(*api.Captured) error) error {
				return cfg.Capture(ctx, req.Task, send)
			})
		},
		RunLeader: remember,
		RunNode:   cfg.Ledger.run,
	}
}

// server answers the managers' procedures.
type server struct {
	*feature.Manager
	setting *sync.Mutex // one list at a time: two that each fit may not fit together
}
