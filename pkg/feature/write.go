package feature

import (
	"context"
	"reflect"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/change"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Plan says what edits would change. pkg/change decides what they mean, and whether they are allowed.
func (m *Manager) Plan(snap *api.Snapshot, edits ...change.Edit) (*change.Plan, error) {
	return change.Make(m.input(snap, api.Author{}), edits...)
}

func (m *Manager) input(snap *api.Snapshot, by api.Author) change.Input {
	return change.Input{Snapshot: snap, Now: m.Timestamp(), By: by, NewID: m.NewID, Checks: m.Features.Checks(), Steps: m.Features.Steps()}
}

// Commit plans an edit and stores its changes as one Raft entry. Every procedure that changes services, stacks or
// nodes takes this way. The entry wakes the leader's loop
// (pkg/leader/loop.go), which creates the tasks and places them.
func (m *Manager) Commit(ctx context.Context, edit change.Edit) (plan *change.Plan, index api.Index, err error) {
	index, err = m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) (changes []api.Change, err error) {
		if plan, err = change.Make(m.input(snap, api.AuthorOf(ctx)), edit); err != nil {
			return nil, err
		}
		if limits := LimitsOf(ctx); limits != nil {
			if err := limits.Judge(plan); err != nil {
				return nil, err
			}
		}
		return plan.Changes, nil
	})
	return plan, index, err
}

// ReadOrWrite is Replica.CommitPlan for procedures with the effect api.ReadsOrWrites, which are open
// to callers that may only read. If plan returns changes, it refuses viewers and stale reads. In
// other procedures the caller may write: they can call Replica.CommitPlan.
func (m *Manager) ReadOrWrite(ctx context.Context, plan func(*api.Snapshot) ([]api.Change, error)) error {
	_, err := m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		changes, err := plan(snap)
		caller := rpc.CallerOf(ctx)
		switch {
		case err != nil, len(changes) == 0:
		case rpc.ReadIn(ctx) == api.ReadStale:
			err = NeedsLeader()
		case caller.Role == api.RoleUser:
			err = AuthorizeUser(snap.Cluster, caller.Node, api.AccessAdmin)
		}
		return changes, err
	})
	return err
}

// ChangeCluster is ReadOrWrite for the cluster object. It commits what edit changes in a copy, if
// anything.
func (m *Manager) ChangeCluster(ctx context.Context, edit func(snap *api.Snapshot, next *api.Cluster) error) error {
	return m.ReadOrWrite(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		next := *snap.Cluster
		if err := edit(snap, &next); err != nil || reflect.DeepEqual(&next, snap.Cluster) {
			return nil, err
		}
		return []api.Change{{Cluster: &next}}, nil
	})
}

// NeedsLeader refuses a write that is asked for with --stale.
func NeedsLeader() error {
	return api.Errorf(api.CodeInvalid, "only the leader can change the cluster's state: leave out --stale")
}

// FormatWarnings returns api.FormatWarning as a response's list of warnings.
func FormatWarnings(snap *api.Snapshot, changes ...api.Change) []string {
	if warning := api.FormatWarning(snap, changes); warning != "" {
		return []string{warning}
	}
	return nil
}
