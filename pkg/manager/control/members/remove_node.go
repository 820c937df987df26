package members

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/rpc"
)

// RemoveNode removes a node from the cluster. Its tasks are replaced. Its certificate becomes
// useless at once.
func (s *Server) RemoveNode(ctx context.Context, req *api.RemoveNodeRequest) (*api.Empty, error) {
	node, err := find.Node(s.Replica.Snapshot(), req.Node)
	if err != nil {
		return nil, err
	}
	switch {
	case req.DryRun:
		return &api.Empty{}, home.CheckEvacuation(s.Replica.Snapshot(), node)
	case req.Leave:
		return &api.Empty{}, s.dismiss(ctx, node)
	case node.State != api.NodeDown && !req.Force:
		return nil, api.Errorf(api.CodeConflict,
			"node %s is up: run `orch node rm --drain %[1]s`, which moves its tasks and volumes first, or add --force to remove it anyway (its containers then run until `orch leave --force` there)", node.Hostname)
	}
	if err := s.remove(ctx, node, req.Volumes); err != nil {
		return nil, err
	}
	s.Log.Info("node removed", "node", node.Hostname, "id", node.ID)
	return &api.Empty{}, nil
}

// dismiss asks a drained worker to leave. The node then calls Depart, with all its checks.
func (s *Server) dismiss(ctx context.Context, node *api.Node) error {
	if node.Role != api.RoleWorker || node.Availability != api.AvailabilityDrain {
		return api.Errorf(api.CodeConflict, "node %s is not a drained worker: run `orch node rm --drain %[1]s` again", node.Hostname)
	}
	_, err := rpc.Do(ctx, s.Peers.Node(node), api.CallDismiss, &api.Empty{})
	if err != nil && s.Replica.Snapshot().Nodes[node.ID] != nil { // a removed node's answer may be lost
		return api.Errorf(api.CodeConflict, "node %s has not left: %v", node.Hostname, err)
	}
	return nil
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
		if err := s.mayLose(ctx, node); err != nil {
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
	if err := s.mayLose(ctx, node); err != nil {
		return err
	}
	edit := change.RemoveNode{Node: node.ID, Volumes: fate}
	if err := s.Manager.Try(ctx, edit); err != nil {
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
	if err := s.MayLoseAll(ctx, nodes); err != nil {
		return err
	}
	if err := s.Manager.Try(ctx, edit); err != nil {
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
	if err := s.Manager.Try(ctx, edit); err != nil {
		return nil, err // before leadership is transferred in vain
	}
	if err := s.mayLose(ctx, node); err != nil {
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
