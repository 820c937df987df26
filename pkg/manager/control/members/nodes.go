package members

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/reboot"
)

// Nodes lists the named nodes, or all by name, with their Raft roles and last contacts.
func (s *Server) Nodes(_ context.Context, req *api.NodesRequest) (*api.NodeList, error) {
	snap := s.Seen()
	nodes, err := find.Each(snap, req.Nodes, find.Nodes(snap), find.Node)
	if err != nil {
		return nil, err
	}
	leader, _, _ := s.Replica.Raft.Leader()
	group := s.Replica.Raft.Stats()
	planned := reboot.PlannedAt(snap, s.Now())
	list := &api.NodeList{Nodes: []api.NodeEntry{}}
	for _, n := range nodes {
		entry := api.NodeEntry{Node: *n, Leader: n.ID == leader, Voter: group.Counts(n), Behind: s.Tracker.Behind(n), Rebooting: planned.Reboots(n.ID)}
		entry.DiskFault = group.DiskFaults[n.ID]
		entry.RebootLoop = reboot.IsInLoop(snap, n.ID, s.Now())
		entry.OldAuthority = n.State == api.NodeDown && hasDroppedIssuer(snap.Cluster, n)
		_, entry.Acked = s.Tracker.Contact(n.ID)
		if seen := s.Tracker.Heard(n.ID); !seen.IsZero() {
			entry.SeenAgo = s.Now().Sub(seen).Round(time.Millisecond)
		}
		list.Nodes = append(list.Nodes, entry)
	}
	return list, nil
}

// hasDroppedIssuer reports whether a node's last reported certificate is from none of the cluster's authorities.
func hasDroppedIssuer(cluster *api.Cluster, n *api.Node) bool {
	issuer := n.Info.Issuer
	return issuer != "" && issuer != cluster.Authority.ID() && issuer != cluster.Issuer().ID()
}

// UpdateNode changes a node's role, availability and labels.
func (s *Server) UpdateNode(ctx context.Context, req *api.UpdateNodeRequest) (*api.UpdateNodeResponse, error) {
	edit := change.UpdateNode{UpdateNodeRequest: req}
	if req.Role == api.RoleWorker {
		return s.demote(ctx, edit)
	}
	return s.commitUpdate(ctx, edit)
}

func (s *Server) commitUpdate(ctx context.Context, edit change.UpdateNode) (*api.UpdateNodeResponse, error) {
	return feature.Commit(ctx, s.Manager, edit, func(plan *change.Plan) *api.UpdateNodeResponse {
		return &api.UpdateNodeResponse{Warnings: plan.Consequences().Warnings}
	})
}
