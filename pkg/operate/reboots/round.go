package reboots

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/risk"
)

func (s server) planRound(_ context.Context, req *api.RebootPlanRequest) (*api.RebootPlan, error) {
	in := s.input()
	snap := in.Snapshot
	round, err := reboot.RoundFor(snap, "", req.Job, in.Now)
	if err != nil {
		return nil, err
	}
	if away := round.Away(snap); away != nil && !slices.Contains(req.Nodes, away.ID) {
		return nil, reboot.Unfinished(away)
	}
	plan := &api.RebootPlan{}
	var left []api.NodeID
	for _, n := range find.Nodes(snap) {
		switch {
		case !slices.Contains(req.Nodes, n.ID):
		case slices.Contains(round.Done, n.ID):
			plan.Done = append(plan.Done, n.Hostname)
		default:
			left = append(left, n.ID)
		}
		if n.State != api.NodeReady {
			plan.Warnings = append(plan.Warnings, n.Hostname+" is down: a turn that would cost more without that node waits for it")
		}
	}
	for _, name := range round.Lacking {
		plan.Warnings = append(plan.Warnings, name+" lacks tasks before the first reboot: no turn waits for those tasks")
	}
	plan.Warnings = append(plan.Warnings, risk.RunningJobs(snap, left)...)
	plan.Turns = risk.PlanReboots(in, left, round.Turn.Node, s.Node)
	if slices.Contains(left, round.Turn.Node) {
		plan.Turns[0].Begun, plan.Turns[0].Boot = true, round.Turn.Boot
	}
	return plan, nil
}

// step rehearses before and after its commit, so that other writes do not wait for that.
func (s server) step(ctx context.Context, req *api.RebootRequest) (*api.RebootProgress, error) {
	in := s.input()
	if req.Run == "" {
		return nil, api.Errorf(api.CodeInvalid, "a step of a reboot needs the ID of its run")
	}
	waiting, err := obstacle(in, req)
	if err != nil {
		return nil, err
	}
	_, err = s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		return reboot.PlanStep(snap, req, waiting != "", api.AuthorOf(ctx), s.Timestamp())
	})
	if err != nil {
		return nil, err
	}
	if req.Step == api.RebootTake && waiting == "" {
		waiting = handoverLeft(s.input(), req.Node)
	}
	return &api.RebootProgress{Waiting: waiting}, nil
}

// obstacle says why a node's turn cannot begin or end yet, or returns "".
func obstacle(in risk.Input, req *api.RebootRequest) (string, error) {
	n, phase := in.Snapshot.Nodes[req.Node], reboot.PhaseOf(in.Snapshot, req.Node)
	switch {
	case req.Step != api.RebootTake && req.Step != api.RebootReturn:
		return "", nil
	case n == nil:
		return "", api.Errorf(api.CodeNotFound, "node %s is not in the cluster any more", req.Node)
	case n.State != api.NodeReady, slices.Contains(in.Silent, n.ID):
		return n.Hostname + " does not report to the leader", nil
	case req.Step == api.RebootTake:
		return mustStay(in, req), nil
	case phase != "":
		return n.Hostname + " has not got its availability back", nil
	case n.Info.EngineVersion == "" || n.Info.EngineSilent:
		return n.Hostname + " does not reach its Docker Engine", nil
	}
	round, err := reboot.RoundFor(in.Snapshot, req.Run, req.Job, in.Now)
	if err != nil {
		return "", err
	}
	return cmp.Or(reboot.Unrest(in.Input), round.Harm(in.Snapshot)), nil
}

// mustStay says why a ready node may not go now, or returns "".
func mustStay(in risk.Input, req *api.RebootRequest) string {
	for _, n := range find.ReadyNodes(in.Snapshot, find.AnyNode) {
		if reboot.ShutsDown(in.Snapshot, n.ID) {
			return n.Hostname + " is shutting down"
		}
		if slices.Contains(in.Silent, n.ID) {
			return n.Hostname + " does not report to the leader"
		}
	}
	if reboot.PhaseOf(in.Snapshot, req.Node) != reboot.Taken {
		if why := reboot.Unrest(in.Input); why != "" {
			return why
		}
	}
	for _, r := range risk.OfReboot(in, req.Node) {
		if r.Kind.IsSerious() && !slices.Contains(req.Agreed, r.RiskKey) {
			return fmt.Sprintf("the plan did not have this result: %s (%s)", r.Then, r.Fix)
		}
	}
	return ""
}

// handoverLeft says what a taken node has yet to hand over, or returns "".
func handoverLeft(in risk.Input, id api.NodeID) string {
	if why := reboot.HandoverLeft(in.Input, id); why != "" {
		return why
	}
	for _, a := range in.Addresses {
		if slices.Contains(a.Holders, find.Hostname(in.Snapshot, id)) && len(a.Eligible) > 0 {
			return "the address " + a.Addr.String() + " has not moved yet"
		}
	}
	return ""
}
