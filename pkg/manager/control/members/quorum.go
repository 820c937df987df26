package members

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// AnswersWithin is how long a manager may take to answer, and still count towards a quorum.
const AnswersWithin = 2 * time.Second

// MayLoseAll refuses to remove nodes, one after the other, if the managers would have no quorum at some step.
func (s *Server) MayLoseAll(ctx context.Context, nodes []*api.Node) error {
	snap := s.Replica.Snapshot()
	for _, node := range nodes {
		if err := s.mayLoseIn(ctx, snap, node); err != nil {
			return err
		}
		snap = snap.With([]api.Change{{Node: node, Delete: true}})
	}
	return nil
}

// mayLose refuses to remove or demote a manager if the others would have no quorum. The
// caller holds s.removing until the state is changed. Otherwise two managers could be
// removed at the same time, although the cluster can lose only one.
func (s *Server) mayLose(ctx context.Context, node *api.Node) error {
	return s.mayLoseIn(ctx, s.Replica.Snapshot(), node)
}

func (s *Server) mayLoseIn(ctx context.Context, snap *api.Snapshot, node *api.Node) error {
	if node.Role != api.RoleManager {
		return nil
	}
	rest := find.ManagersBut(snap, node.ID)
	if len(rest) == 0 {
		return api.Errorf(api.CodeConflict,
			"%s is the only manager, and the cluster cannot run without one: promote another node first (`orch node promote`), or end the cluster with `orch leave --force` on each node", node.Hostname)
	}
	group := s.Replica.Raft.Stats()
	if !group.Votes(node.ID) {
		return nil // it has no vote yet, so the quorum does not depend on it
	}
	answering := s.answering(ctx, rest)
	var silent []string
	for _, n := range rest {
		switch {
		case !answering[n.ID]:
			silent = append(silent, n.Hostname+" does not answer")
		case !group.Counts(n):
			silent = append(silent, n.Hostname+" has no vote yet")
		}
	}
	if answer, quorum := len(rest)-len(silent), api.Quorum(len(rest)); answer < quorum {
		return api.Errorf(api.CodeConflict,
			"without %s the cluster would have no quorum: of the others (%d), %d must answer, but only %d would (%s). Bring a manager back, add one, or first remove one that is down (`orch node rm`)",
			node.Hostname, len(rest), quorum, answer, strings.Join(silent, ", "))
	}
	return nil
}

// answering calls each manager that is not marked down, and returns those that answer. It does not rely on their last
// reports, because a manager may have failed just after its report.
func (s *Server) answering(ctx context.Context, managers []*api.Node) map[api.NodeID]bool {
	asked := slices.DeleteFunc(slices.Clone(managers), func(n *api.Node) bool { return n.ID == s.Node || n.State == api.NodeDown })
	answering := map[api.NodeID]bool{s.Node: true}
	for _, a := range feature.AskNodes(ctx, s.Manager, api.CallRaft, asked, &api.Empty{}, AnswersWithin).Nodes {
		answering[a.Node] = a.Answer != nil
	}
	return answering
}
