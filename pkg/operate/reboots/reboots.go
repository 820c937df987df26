// Package reboots is the feature that lets a machine hand over before it goes. pkg/plan/reboot has its plans and records.
//
//	reboots.go   the leader's answer to a machine that shuts down
//	machine.go   that machine's side
//	order.go     the order in which that machine stops its tasks
//	round.go     the leader's side of `orch cluster reboot`
package reboots

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/rpc"
)

// CallShutdown tells the leader how far the calling node's shutdown is.
var CallShutdown = api.UnaryCall[reboot.Notice, api.RebootProgress]{Path: api.ShutdownPath}

// New returns the feature of a machine. input returns the present state for a forecast.
func New(machine *Machine, input func(*feature.Manager) risk.Input) feature.Feature {
	return feature.Feature{
		Name: "reboots", Check: reboot.YieldToUser, Plan: reboot.Step, Problems: reboot.Problems, RunNode: machine.reportReturn,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			s := server{m, func() risk.Input { return input(m) }}
			rpc.Serve(mux, CallShutdown, s.notice)
			rpc.Serve(mux, api.CallPlanReboots, s.planRound)
			rpc.Serve(mux, api.CallReboot, s.step)
		},
	}
}

// server is the feature's part on the leader. Its writes need no receipts: a repeated one changes nothing.
type server struct {
	*feature.Manager
	input func() risk.Input
}

func (s server) notice(ctx context.Context, notice *reboot.Notice) (*api.RebootProgress, error) {
	if err := feature.OwnCall(ctx, notice.Node); err != nil {
		return nil, err
	}
	_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		if snap.Nodes[notice.Node] == nil {
			return nil, feature.NotMember(notice.Node)
		}
		return reboot.PlanNotice(snap, notice)
	})
	if err != nil {
		return nil, err
	}
	return &api.RebootProgress{Waiting: reboot.Awaited(s.input().Input, notice)}, nil
}
