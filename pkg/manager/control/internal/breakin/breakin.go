// Package breakin answers `orch node rm --compromised`. It takes two steps, each one commit: it locks the nodes
// out, and only then replaces what they knew. The records of the removed nodes say which step is due, so the
// command can be repeated at any time. The leader's loops complete the replacements.
package breakin

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control/members"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
)

// New returns the feature for a manager.
func New(m *members.Server) feature.Feature {
	s := server{m}
	return feature.Feature{
		Name:     "break-ins",
		Problems: problems,
		ServeManager: func(mux *rpc.Mux, _ *feature.Manager) {
			rpc.Serve(mux, api.CallBreakIn, s.describe)
			rpc.Serve(mux, api.CallEndBreakIn, s.end)
		},
	}
}

type server struct{ *members.Server }

// describe returns the plan, or the progress once the replacement has begun.
func (s server) describe(ctx context.Context, req *api.BreakInRequest) (*api.BreakIn, error) {
	snap := s.Replica.Snapshot()
	nodes, err := s.find(ctx, snap, req)
	if err != nil {
		return nil, err
	}
	if err := s.MayLoseAll(ctx, nodes.asNodes()); err != nil {
		return nil, neededByQuorum(snap, nodes, err)
	}
	if nodes.areReplaced() {
		return s.progress(ctx, snap, nodes), nil
	}
	return s.plan(ctx, snap, nodes), nil
}

// end takes the steps that are due, and returns the progress.
func (s server) end(ctx context.Context, req *api.BreakInRequest) (*api.BreakIn, error) {
	snap := s.Replica.Snapshot()
	nodes, err := s.find(ctx, snap, req)
	if err != nil {
		return nil, err
	}
	if by := nodes.withID(rpc.CallerOf(ctx).By); by != nil {
		return nil, api.Errorf(api.CodeInvalid, "this command has reached the leader through %s, which it is to lock out: call another manager", by.Hostname)
	}
	if err := s.MayLoseAll(ctx, nodes.asNodes()); err != nil {
		return nil, neededByQuorum(snap, nodes, err)
	}
	if err := s.lockOut(ctx, nodes); err != nil {
		return nil, err
	}
	if err := s.replace(ctx, req); err != nil {
		return nil, err
	}
	return s.describe(ctx, &api.BreakInRequest{Nodes: nodes.ids()})
}

// find returns the nodes of a request. It refuses a command that runs on one of them.
func (s server) find(ctx context.Context, snap *api.Snapshot, req *api.BreakInRequest) (targets, error) {
	nodes, err := findTargets(snap, req, s.Timestamp())
	if err != nil {
		return nil, err
	}
	if own := nodes.withID(s.BesideCaller(ctx)); own != nil {
		if len(snap.Managers()) == 1 {
			return nil, onlyManager([]string{own.Hostname})
		}
		return nil, api.Errorf(api.CodeInvalid, "this command runs on %s, which it is to lock out: run it on another manager, or from your own computer", own.Hostname)
	}
	return nodes, nil
}

// lockOut removes the nodes. If this leader is one of them, it removes the others first. Its successor is then a
// manager that stays, and that manager removes this one.
func (s server) lockOut(ctx context.Context, nodes targets) error {
	if nodes.withID(s.Node) != nil && len(nodes) > 1 {
		others := slices.DeleteFunc(slices.Clone(nodes), func(t target) bool { return t.id == s.Node })
		if err := s.LockOut(ctx, others.asNodes(), removal(others)); err != nil {
			return err
		}
		nodes = targets{*nodes.withID(s.Node)}
	}
	return s.LockOut(ctx, nodes.asNodes(), removal(nodes))
}

// removal returns the edit that removes the nodes, and records them as compromised. Their volumes' tasks wait.
func removal(nodes targets) change.Edit {
	return change.Func(func(p *change.Plan) error {
		for _, t := range nodes {
			if err := p.Apply(change.RemoveNode{Node: t.id, Volumes: api.VolumesAwaited}); err != nil {
				return err
			}
			stored, err := api.RemovedNodes.Get(p.After(), string(t.id))
			if err != nil {
				return err
			}
			record := t.RemovedNode
			if stored != nil {
				record = *stored
			}
			record.BreakIn = declared(record.BreakIn, t.BreakIn.AsManager)
			changes, err := api.RemovedNodes.Put(p.After(), string(t.id), &record)
			if err != nil {
				return err
			}
			p.Add(changes...)
		}
		return nil
	})
}

// replace begins to replace what the locked-out nodes knew. It covers the nodes of interrupted commands too.
func (s server) replace(ctx context.Context, req *api.BreakInRequest) error {
	before := s.Replica.Snapshot()
	due, err := unreplaced(before)
	if err != nil || len(due) == 0 {
		return err
	}
	var roll members.Roll
	if replacesCA(before, due) {
		if roll, err = s.CallRoll(ctx, api.Sorted(before.Nodes), members.RollCallPatience); err != nil {
			return err
		}
	}
	_, err = s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		due, err := unreplaced(snap)
		if err != nil || len(due) == 0 {
			return nil, err
		}
		if err := s.checkLockedOut(due); err != nil {
			return nil, err
		}
		if replacesCA(snap, due) && roll == nil {
			return nil, api.NotDone("another command has just locked out a manager: try again")
		}
		return s.planReplacement(ctx, snap, due, req, roll)
	})
	return err
}

// checkLockedOut refuses to make secrets that Raft would still send to one of the nodes.
func (s server) checkLockedOut(nodes targets) error {
	group := s.Replica.Raft.Stats()
	if at := slices.IndexFunc(nodes, func(t target) bool { return group.Has(t.id) }); at >= 0 {
		return api.NotDone("%s has not left the managers' Raft group yet: try again", nodes[at].Hostname)
	}
	return nil
}

// planReplacement returns the one commit that starts all replacements, and records that.
func (s server) planReplacement(ctx context.Context, snap *api.Snapshot, due targets, req *api.BreakInRequest, roll members.Roll) ([]api.Change, error) {
	now := s.Timestamp()
	next := leader.BeginGossipKey(snap, api.NewGossipKey(s.Rand), now)[0].Cluster
	changes := append(certs.ReplaceAll(snap, now), api.Change{Cluster: next})
	if replacesCA(snap, due) {
		if err := s.BeginUrgentRotation(ctx, snap, next, &api.RotateAuthorityRequest{AwaitAdmin: req.AwaitAdmin}, roll); err != nil {
			return nil, err
		}
	} else {
		s.ReplaceToken(next, api.RoleWorker)
		s.ReplaceToken(next, api.RoleManager)
	}
	if due.role() == api.RoleManager {
		members.EndSignIns(next)
		changes = append(changes, certs.ReplaceKeys(snap, now)...)
	}
	for _, t := range due {
		t.BreakIn.Replaced = true
		if t.BreakIn.AsManager && hasExternalCA(snap) {
			t.BreakIn.ExternalCA = snap.Cluster.Issuer().ID()
		}
		record, err := api.RemovedNodes.Put(snap, string(t.id), &t.RemovedNode)
		if err != nil {
			return nil, err
		}
		changes = append(changes, record...)
	}
	return changes, nil
}

// replacesCA reports whether these nodes knew the CA's key, and the managers can replace it by themselves.
func replacesCA(snap *api.Snapshot, nodes targets) bool {
	return nodes.role() == api.RoleManager && !hasExternalCA(snap)
}

func hasExternalCA(snap *api.Snapshot) bool {
	return snap.Cluster.Authority.External != nil || snap.Cluster.Issuer().External != nil
}
