package feature

import (
	"context"
	"reflect"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Plan says what edits would change. pkg/plan/change decides what they mean, and whether they are allowed.
// The plan's Refusal depends on the consent in ctx.
func (m *Manager) Plan(ctx context.Context, snap *api.Snapshot, edits ...change.Edit) (*change.Plan, error) {
	return change.Make(m.input(ctx, snap, api.Author{}), edits...)
}

func (m *Manager) input(ctx context.Context, snap *api.Snapshot, by api.Author) change.Input {
	return change.Input{
		Snapshot: snap, Now: m.Timestamp(), By: by, NewID: m.NewID, Consent: api.ConsentIn(ctx),
		Checks: m.Features.Checks(), Announcers: m.Features.Announcers(), Steps: m.Features.Steps(),
	}
}

// Try returns the error with which Commit would refuse an edit now. It is for a procedure that acts before it commits.
func (m *Manager) Try(ctx context.Context, edit change.Edit) error {
	plan, err := m.Plan(ctx, m.Replica.Snapshot(), edit)
	if err != nil {
		return err
	}
	return plan.Refusal()
}

// Commit plans an edit and stores its changes as one Raft entry, together with the procedure's response: see Respond.
// Every procedure that changes services, stacks or nodes takes this way. The entry wakes the leader's loop
// (pkg/manager/leader/loop.go), which creates the tasks and places them.
func Commit[Res any](ctx context.Context, m *Manager, edit change.Edit, response func(*change.Plan) *Res) (*Res, error) {
	return once(ctx, m, m.Replica.CommitInTurn, func(snap *api.Snapshot) ([]api.Change, *Res, error) {
		plan, err := change.Make(m.input(ctx, snap, api.AuthorOf(ctx)), edit)
		if limits := LimitsOf(ctx); err == nil && limits != nil {
			err = limits.Judge(plan)
		}
		if err != nil {
			return nil, nil, err
		}
		if err := plan.Refusal(); err != nil {
			return nil, nil, err
		}
		LimitForecast(ctx, plan)
		return plan.Changes, response(plan), nil
	}, final)
}

// CommitOwn is Commit for a change that the leader makes by itself. It has no author, and nobody is asked for consent.
// plan may run again with a newer state.
func (m *Manager) CommitOwn(ctx context.Context, plan func(change.Input) []api.Change) error {
	_, err := m.Replica.CommitInTurn(ctx, func(snap *api.Snapshot) ([]api.Change, []*store.Receipt, error) {
		return plan(m.input(ctx, snap, api.Author{})), nil, nil
	})
	return err
}

// MayWrite is for procedures with the effect api.ReadsOrWrites, which are open to callers that may only read. It
// refuses viewers and stale reads.
func MayWrite(ctx context.Context, snap *api.Snapshot) error {
	if rpc.ReadIn(ctx) == api.ReadStale {
		return NeedsLeader()
	}
	if caller := rpc.CallerOf(ctx); caller.Role == api.RoleUser {
		return AuthorizeUser(snap.Cluster, caller.Node, api.AccessAdmin)
	}
	return nil
}

// ClusterWrite returns the Write that stores what edit changes in a copy of the cluster object. If edit changes
// anything, the caller must pass MayWrite.
func ClusterWrite[T any](ctx context.Context, edit func(snap *api.Snapshot, next *api.Cluster) (*T, error)) Write[T] {
	return func(snap *api.Snapshot) ([]api.Change, *T, error) {
		next := *snap.Cluster
		result, err := edit(snap, &next)
		if err != nil || reflect.DeepEqual(&next, snap.Cluster) {
			return nil, result, err
		}
		return []api.Change{{Cluster: &next}}, result, MayWrite(ctx, snap)
	}
}

// ChangeCluster is Remember for a ClusterWrite without a result.
func (m *Manager) ChangeCluster(ctx context.Context, edit func(snap *api.Snapshot, next *api.Cluster) error) error {
	_, err := Remember(ctx, m, ClusterWrite(ctx, func(snap *api.Snapshot, next *api.Cluster) (*api.Empty, error) {
		return &api.Empty{}, edit(snap, next)
	}))
	return err
}

// NeedsLeader refuses a write that is asked for with --stale.
func NeedsLeader() error {
	return api.Errorf(api.CodeInvalid, "only the leader can change the cluster's state: leave out --stale")
}
