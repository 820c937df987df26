package feature

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// CallNetworkPaths returns the paths that are on a network file system of the node. Package volumes answers it.
// It has no row in pkg/api, so only managers may call it.
var CallNetworkPaths = api.UnaryCall[api.Paths, api.Paths]{Path: "/orch.agent/NetworkPaths"}

// AskPaths asks the nodes whether services keep their data on a network file system.
func AskPaths(ctx context.Context, m *Manager, specs ...api.ServiceSpec) database.Paths {
	snap, req := m.Replica.Snapshot(), &api.Paths{}
	users := map[string][]*api.ServiceSpec{}
	for i := range specs {
		for _, path := range home.MayBeShared(&specs[i]) {
			users[path] = append(users[path], &specs[i])
		}
	}
	if len(users) == 0 {
		return nil
	}
	req.Paths = api.SortedKeys(users)
	answers := map[api.NodeID]*api.Paths{}
	for _, a := range AskNodes(ctx, m, CallNetworkPaths, find.ReadyNodes(snap, find.AnyNode), req, CheckTimeout).Nodes {
		answers[a.Node] = a.Answer
	}
	return judgePaths(snap, users, answers)
}

// judgePaths sums up the answers of the nodes that suit a path's users. One node with a network file system is enough.
// A path counts as local only if all these nodes say so.
func judgePaths(snap *api.Snapshot, users map[string][]*api.ServiceSpec, answers map[api.NodeID]*api.Paths) database.Paths {
	found := database.Paths{}
	for path, specs := range users {
		shared, allAnswered := false, true
		for id, n := range snap.Nodes {
			suits := slices.ContainsFunc(specs, func(spec *api.ServiceSpec) bool { return find.Suits(&spec.Placement, n) })
			switch {
			case !suits:
			case answers[id] == nil:
				allAnswered = false
			case slices.Contains(answers[id].Paths, path):
				shared = true
			}
		}
		if shared || allAnswered {
			found[path] = shared
		}
	}
	return found
}

// AskDirectories asks the ready nodes which of some paths they lack.
func AskDirectories(ctx context.Context, m *Manager, paths []string) home.Answers {
	answers := home.Answers{Asked: paths, ByNode: map[api.NodeID]*api.Paths{}}
	if len(paths) == 0 {
		return answers
	}
	nodes := find.ReadyNodes(m.Replica.Snapshot(), find.AnyNode)
	for _, a := range AskNodes(ctx, m, api.CallMissingPaths, nodes, &api.Paths{Paths: paths}, CheckTimeout).Nodes {
		answers.ByNode[a.Node] = a.Answer
	}
	return answers
}
