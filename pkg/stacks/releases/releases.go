// Package releases is the feature that keeps the history of each stack, and returns a stack to an earlier release.
//
//	stored.go    the form of a release in the state; encoder.go writes it
//	record.go    adds a release to a user's change
//	outcome.go   the leader's step, which records how a release has ended; copies.go keeps old secrets and configs
//	goal.go      which services a release answers for; judge.go gives commands and notifications the same answer
//	rollback.go  turns a release into a deploy; rules.go keeps its ports guarded
//	obstacles.go says why a rollback to a release is impossible; needs.go keeps what decides that
//	atomic.go    returns a stack from a failed atomic release; atomic_steps.go, atomic_guards.go and atomic_outage.go say what stays
//	undone.go    keeps a rollback from returning to what an earlier one has undone; skipped.go, to what has never worked
//	secrets.go   keeps a rollback from bringing back a revoked secret
//	diff.go      compares two releases
//	images.go    asks the nodes for the images of releases
package releases

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
)

// New returns the feature. It must be the last of a list.
func New() feature.Feature {
	return feature.Feature{
		Name:      "releases",
		Check:     new(recorder).record,
		Plan:      step,
		RunLeader: returnFailed,
		Judge:     judge,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			s := server{m, new(knownNeeds)}
			rpc.Serve(mux, api.CallReleases, s.list)
			rpc.Serve(mux, api.CallDiffReleases, s.diff)
			rpc.Serve(mux, api.CallPlanRollBack, s.planRollBack)
			rpc.Serve(mux, api.CallRollBackStack, s.rollBack)
		},
	}
}

// List returns the releases of all stacks, sorted by stack and number. It does not set CannotReturn.
func List(snap *api.Snapshot) ([]api.Release, error) {
	return slices.Concat(api.Sorted(histories(snap))...).releases()
}

// server answers the managers' procedures.
type server struct {
	*feature.Manager
	known *knownNeeds
}

// state includes the leader's next step, so that a command after a deploy sees the deploy's outcome.
func (s server) state() *api.Snapshot {
	snap := s.Replica.Snapshot()
	outcomes, _ := settle(snap, histories(snap), s.Timestamp())
	return snap.With(outcomes)
}

func (s server) list(ctx context.Context, req *api.ReleasesRequest) (*api.ReleaseList, error) {
	snap := s.state()
	all := histories(snap)
	if req.Stack != "" {
		if err := checkStack(snap, req.Stack); err != nil {
			return nil, err
		}
		maps.DeleteFunc(all, func(stack string, _ history) bool { return stack != req.Stack })
	}
	if !req.Check {
		list, err := slices.Concat(api.Sorted(all)...).releases()
		return &api.ReleaseList{Releases: list}, err
	}
	list, err := listChecked(snap, all, s.known)
	if err != nil {
		return nil, err
	}
	gone := s.goneImages(ctx, snap, list...)
	for i := range list {
		r := &list[i]
		if err := gone.check(r); err != nil {
			r.CannotReturn = cmp.Or(r.CannotReturn, err.Error())
		}
	}
	return &api.ReleaseList{Releases: list}, nil
}

// listChecked is like List for some stacks, and sets CannotReturn unless only images are missing.
func listChecked(snap *api.Snapshot, all map[string]history, known *knownNeeds) ([]api.Release, error) {
	known.forgetRemoved(snap)
	list, now := []api.Release{}, todayOf(snap)
	for _, h := range api.Sorted(all) {
		checked, err := now.checked(h, known)
		if err != nil {
			return nil, err
		}
		list = append(list, checked...)
	}
	return list, nil
}

func (s server) diff(_ context.Context, req *api.ReleaseDiffRequest) (*api.ReleaseDiff, error) {
	return diff(s.Replica.Snapshot(), req)
}

// prepare plans a rollback, and asks the nodes whether they can run it.
func (s server) prepare(ctx context.Context, snap *api.Snapshot, req *api.RollBackStackRequest) (*rollback, error) {
	back, err := planRollback(snap, req)
	if err != nil {
		return nil, err
	}
	if err := s.goneImages(ctx, snap, back.target).check(&back.target); err != nil {
		return nil, err
	}
	if limits := feature.LimitsOf(ctx); limits != nil {
		if err := limits.Restores(ctx, back.Services); err != nil {
			return nil, err
		}
	}
	back.Survey = feature.Survey(ctx, s.Manager, back.Services...)
	warnings, err := s.CheckDeploy(ctx, back.DeployRequest)
	back.warnings = append(back.warnings, warnings...)
	return back, err
}

func (s server) planRollBack(ctx context.Context, req *api.RollBackStackRequest) (*api.Plan, error) {
	snap := s.state()
	back, err := s.prepare(ctx, snap, req)
	if err != nil {
		return nil, err
	}
	plan, err := s.Plan(ctx, snap, back.Deploy)
	if err != nil {
		return nil, err
	}
	feature.LimitForecast(ctx, plan)
	return back.describe(plan), nil
}

func (s server) rollBack(ctx context.Context, req *api.RollBackStackRequest) (*api.DeployResponse, error) {
	back, err := s.prepare(ctx, s.state(), req)
	if err != nil {
		return nil, err
	}
	return feature.Commit(ctx, s.Manager, back.Deploy, func(plan *change.Plan) *api.DeployResponse {
		described := back.describe(plan)
		res := &api.DeployResponse{RollbackTo: back.RollbackTo, Warnings: described.Warnings, Lapses: described.Lapses}
		for _, planned := range described.Services {
			res.Services = append(res.Services, api.ServiceChange{Name: planned.Name, Action: string(planned.Action), Note: planned.Note})
		}
		return res
	})
}
