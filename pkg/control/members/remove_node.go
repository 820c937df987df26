package members

import (
	"context"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/change"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/find"
)

// AnswersWithin is the longest silence of a manager that still counts towards a quorum.
const AnswersWithin = 2 * time.Second

// RemoveNode removes a node from the cluster. Its tasks are replaced. Its certificate becomes
// useless at once.
func (s *Server) RemoveNode(ctx context.Context, req *api.RemoveNodeRequest) (*api.Empty, error) {
	node, err := find.Node(s.Replica.Snapshot(), req.Node)
	if err != nil {
		return nil, err
	}
	if node.State != api.NodeDown && !req.Force {
		return nil, api.Errorf(api.CodeConflict,
			"node %s is up: run `orch leave` on it, or add --force to remove it anyway (its containers then run until `orch leave --force` there)", node.Hostname)
	}
	if err := s.remove(ctx, node, req.Volumes); err != nil {
		return nil, err
	}
	s.Log.Info("node removed", "node", node.Hostname, "id", node.ID)
	return &api.Empty{}, nil
}

// Depart lets a node leave. With Prepare the node is only drained. For a node that was
// already removed, Depart succeeds, and Prepare fails with CodeNotFound.
func (s *Server) Depart(ctx context.Context, req *api.DepartRequest) (*api.Empty, error) {
	if err := feature.OwnCall(ctx, req.Node); err != nil {
		return nil, err
	}
	node := s.Replica.Snapshot().Nodes[req.Node]
	switch {
	case node == nil && req.Prepare:
		return nil, api.Errorf(api.CodeNotFound, "node %s was already removed from this cluster", req.Node)
	case node == nil:
		return &api.Empty{}, nil
	case req.Prepare:
		if err := s.mayLose(node); err != nil {
			return nil, err
		}
		return feature.Commit(ctx, s.Manager, change.Leave{Node: node.ID, Volumes: req.Volumes}, noResult)
	}
	if err := s.remove(ctx, node, req.Volumes); err != nil {
		return nil, err
	}
	s.Log.Info("node left", "node", node.Hostname, "id", node.ID)
	return &api.Empty{}, nil
}

func noResult(*change.Plan) *api.Empty { return &api.Empty{} }

// remove deletes a node from the state and, if it is a manager, from the Raft group. The
// leader's planners then replace its tasks.
func (s *Server) remove(ctx context.Context, node *api.Node, fate api.VolumeFate) error {
	s.removing.Lock()
	defer s.removing.Unlock()
	if err := s.mayLose(node); err != nil {
		return err
	}
	edit := change.RemoveNode{Node: node.ID, Volumes: fate}
	if _, err := s.Manager.Plan(s.Replica.Snapshot(), edit); err != nil {
		return err // before leadership is transferred in vain
	}
	if err := s.transferFrom(ctx, node); err != nil {
		return err
	}
	if _, err := feature.Commit(ctx, s.Manager, edit, noResult); err != nil {
		return err
	}
	return s.removeFromGroup(ctx, node)
}

// LockOut commits an edit that removes nodes, and takes them out of the Raft group. A node may be removed already.
// When LockOut succeeds, these nodes receive no later change.
func (s *Server) LockOut(ctx context.Context, nodes []*api.Node, edit change.Edit) error {
	s.removing.Lock()
	defer s.removing.Unlock()
	if err := s.MayLoseAll(nodes); err != nil {
		return err
	}
	if _, err := s.Manager.Plan(s.Replica.Snapshot(), edit); err != nil {
		return err // before leadership is transferred in vain
	}
	for _, node := range nodes {
		if err := s.transferFrom(ctx, node); err != nil {
			return err
		}
	}
	if _, err := feature.Commit(feature.WithCall(ctx, feature.Call{}), s.Manager, edit, noResult); err != nil {
		return err
	}
	for _, node := range nodes {
		if err := s.removeFromGroup(ctx, node); err != nil {
			return err
		}
	}
	return nil
}

// MayLoseAll refuses to remove nodes, one after the other, if the managers would have no quorum at some step.
func (s *Server) MayLoseAll(nodes []*api.Node) error {
	snap := s.Replica.Snapshot()
	for _, node := range nodes {
		if err := s.mayLoseIn(snap, node); err != nil {
			return err
		}
		snap = snap.With([]api.Change{{Node: node, Delete: true}})
	}
	return nil
}

// removeFromGroup removes a former manager from the Raft group. If that fails, the leader
// retries it: see leader.Group.
func (s *Server) removeFromGroup(ctx context.Context, node *api.Node) error {
	if !s.Replica.Raft.Stats().Has(node.ID) {
		return nil
	}
	if err := s.Replica.Raft.RemoveFromGroup(ctx, node.ID); err != nil {
		return api.Unsettled("%s is not a manager any more, but is still in the Raft group; the leader will retry: %v", node.Hostname, err)
	}
	return nil
}

// demote makes a node a worker, together with the request's other changes.
func (s *Server) demote(ctx context.Context, edit change.UpdateNode) (*api.UpdateNodeResponse, error) {
	s.removing.Lock()
	defer s.removing.Unlock()
	node, err := find.Node(s.Replica.Snapshot(), edit.Node)
	if err != nil {
		return nil, err
	}
	if _, err := s.Manager.Plan(s.Replica.Snapshot(), edit); err != nil {
		return nil, err // before leadership is transferred in vain
	}
	if err := s.mayLose(node); err != nil {
		return nil, err
	}
	if node.Role == api.RoleManager {
		if err := s.transferFrom(ctx, node); err != nil {
			return nil, err
		}
	}
	res, err := s.commitUpdate(ctx, edit)
	if err != nil {
		return nil, err
	}
	return res, s.removeFromGroup(ctx, node)
}

// transferFrom transfers leadership if the node to remove or demote is this manager itself. The
// error makes the caller repeat the request, which the next leader then handles.
func (s *Server) transferFrom(ctx context.Context, node *api.Node) error {
	if node.ID != s.Node {
		return nil
	}
	if err := s.Replica.Raft.TransferLeadership(ctx); err != nil {
		if !s.Leads() {
			return api.NotDone("the leader has just changed: try again")
		}
		return api.Errorf(api.CodeUnavailable, "cannot transfer leadership from %s to another manager: %v", node.Hostname, err)
	}
	return api.NotDone("another manager is the leader now")
}

// mayLose refuses to remove or demote a manager if the others would have no quorum. The
// caller holds s.removing until the state is changed. Otherwise two managers could be
// removed at the same time, although the cluster can lose only one.
func (s *Server) mayLose(node *api.Node) error { return s.mayLoseIn(s.Replica.Snapshot(), node) }

func (s *Server) mayLoseIn(snap *api.Snapshot, node *api.Node) error {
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
	var silent []string
	for _, n := range rest {
		switch {
		case !s.answers(n):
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

// answers reports whether a manager was heard from recently.
func (s *Server) answers(n *api.Node) bool {
	seen := s.Tracker.Heard(n.ID)
	return n.ID == s.Node || n.State != api.NodeDown && s.Now().Sub(seen) <= AnswersWithin
}
