package members

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Admit makes a joining node a member, with the role of its token. A node may repeat the
// call if it did not receive the answer.
func (s *Server) Admit(ctx context.Context, req *api.AdmitRequest) (*api.AdmitResponse, error) {
	if err := req.Node.Validate(); err != nil {
		return nil, err
	}
	key, err := pki.RequestKey(req.Request)
	if err != nil {
		return nil, err
	}
	digest := sha256.Sum256(key)
	joining := req.Node
	joining.Key = digest[:]
	plan := func(snap *api.Snapshot) ([]api.Change, error) {
		role, err := roleOf(snap.Cluster, req.Secret)
		if err != nil {
			return nil, err
		}
		if err := snap.CheckMember(joining.Hostname, &joining.Info); err != nil {
			return nil, err
		}
		if cmp.Or(snap.Cluster.VXLANPort, api.OverlayPort) == req.SwarmVXLANPort {
			return nil, api.SwarmHasVXLANPort(req.SwarmVXLANPort)
		}
		if pool, err := netip.ParsePrefix(snap.Cluster.Pool); err == nil {
			if err := api.PoolConflict(pool, req.Used); err != nil {
				return nil, err
			}
		}
		changes, err := PlanAdmit(snap, joining, role)
		return change.Stamped(snap, changes, s.Timestamp()), err
	}
	// Sign first: if an external authority refuses, the node does not become a member.
	snap := s.Replica.Snapshot()
	planned, err := plan(snap)
	if err != nil {
		return nil, err
	}
	certificate, err := s.Certify(ctx, snap, req.Request, planned[0].Node.Role, joining.ID)
	if err != nil {
		return nil, err
	}
	if _, err := s.Replica.CommitPlan(ctx, plan); err != nil {
		return nil, err
	}
	snap = s.Replica.Snapshot()
	node := snap.Nodes[joining.ID]
	if node == nil { // removed in the meantime
		return nil, feature.NotMember(joining.ID)
	}
	s.Log.Info("node admitted", "node", node.Hostname, "id", node.ID, "role", node.Role)
	return &api.AdmitResponse{
		ClusterID:       snap.Cluster.ID,
		Role:            node.Role,
		Certificate:     *certificate,
		GossipKey:       snap.Cluster.GossipKey,
		OtherGossipKeys: snap.Cluster.GossipRing()[1:],
		Epoch:           snap.Cluster.Epoch,
		Pool:            snap.Cluster.Pool,
		VXLANPort:       snap.Cluster.VXLANPort,
		Managers:        snap.ManagerAddrs(),
		ElectionTimeout: snap.Cluster.ElectionTimeout,
		Protocol:        api.ThisProtocol,
	}, nil
}

// PlanAdmit adds a node, or updates the member that it was before. A node describes only its machine: see
// withMachine.
func PlanAdmit(snap *api.Snapshot, node api.Node, role api.Role) ([]api.Change, error) {
	for _, other := range api.Sorted(snap.Nodes) {
		if other.ID != node.ID && other.SharesAddr(&node) {
			return nil, api.Errorf(api.CodeConflict,
				"node %s (%s) already has the address %s: if it is a former node on this machine, run `orch node rm %s` on a manager first", other.Hostname, other.ID, other.Addr, other.ID)
		}
	}
	member := api.Node{ID: node.ID, Key: node.Key, Role: role, Availability: api.AvailabilityActive, State: api.NodeDown}
	if old := snap.Nodes[node.ID]; old != nil {
		switch {
		case !bytes.Equal(old.Key, node.Key):
			return nil, api.Errorf(api.CodeDenied, "node %s at %s has this node's ID, but another key: to join as a new node, stop the daemon here, delete only node.json in its state directory, and start it again", old.Hostname, old.Addr)
		case old.State == api.NodeReady:
			return nil, api.Errorf(api.CodeConflict, "node %s at %s has this node's ID and is ready: if this machine is a copy of it, stop the daemon here, delete only node.json in its state directory, and start it again", old.Hostname, old.Addr)
		case old.Role != role:
			return nil, api.Errorf(api.CodeConflict, "this node was admitted as a %s before: join with the token for a %s", old.Role, old.Role)
		}
		member = *old
	}
	var err error
	if member.WasManager, err = pastOf(snap, &node); err != nil {
		return nil, err
	}
	admitted := withMachine(member, &node)
	pairs, err := network.AdmitToPairs(snap, admitted)
	if err != nil {
		return nil, err
	}
	return slices.Concat([]api.Change{{Node: admitted}}, api.RemovedNodes.Delete(snap, string(node.ID)), pairs), nil
}

// withMachine returns a member with the fields that a joining node may set. All other fields are the managers'. Tunnel keys
// are left to the node's reports, which cannot take another node's key.
func withMachine(member api.Node, joining *api.Node) *api.Node {
	member.Hostname = joining.Hostname
	member.Addr, member.APIPort, member.GossipPort = joining.Addr, joining.APIPort, joining.GossipPort
	member.Info = joining.Info.Bounded()
	if reported := member.Info.Encryption; reported != nil {
		member.Info.Encryption = &api.Encryption{Lacks: reported.Lacks}
	}
	return &member
}

// pastOf returns what is known of a joining node's earlier roles. It refuses a node that was removed as compromised.
func pastOf(snap *api.Snapshot, node *api.Node) (api.ManagerPast, error) {
	if old := snap.Nodes[node.ID]; old != nil {
		return old.WasManager, nil
	}
	removed, err := api.RemovedNodes.All(snap)
	if err != nil {
		return "", err
	}
	if same := removed[string(node.ID)]; same != nil {
		if same.BreakIn != nil {
			return "", api.Errorf(api.CodeDenied, "this node was removed after a break-in: install the machine anew, and join it then")
		}
		return same.WasManager, nil
	}
	for _, former := range removed {
		hasOldKeys := former.WasManager != api.PastWorkerOnly && former.BreakIn == nil
		if former.Hostname == node.Hostname && hasOldKeys { // the machine may be the same
			return api.PastUnknown, nil
		}
	}
	return api.PastWorkerOnly, nil
}

// AddToGroup adds an admitted manager to the Raft group. The node calls it after Admit, once
// its Raft listens. The manager gets a vote when it has caught up: see leader.Group.
func (s *Server) AddToGroup(ctx context.Context, req *api.AddToGroupRequest) (*api.Empty, error) {
	node := s.Replica.Snapshot().Nodes[req.Node]
	if node == nil || node.Role != api.RoleManager {
		return nil, api.Errorf(api.CodeDenied, "node %s was not admitted as a manager", req.Node)
	}
	if err := s.Replica.AddToGroup(ctx, node); err != nil {
		return nil, fmt.Errorf("add %s to the Raft group: %w", node.Hostname, err)
	}
	return &api.Empty{}, nil
}

// Renew issues a new certificate to the calling node or user. A node's certificate has the
// node's present role. Any manager can answer nodes, even without a quorum.
func (s *Server) Renew(ctx context.Context, req *api.RenewRequest) (*api.Certificate, error) {
	if caller := rpc.CallerOf(ctx); caller.Role == api.RoleUser {
		return s.renewUser(ctx, caller.Node, req.Request)
	}
	snap := s.Replica.Snapshot()
	node := snap.Nodes[rpc.CallerOf(ctx).Node]
	if node == nil {
		return nil, feature.NotMember(rpc.CallerOf(ctx).Node)
	}
	if node.Role == api.RoleWorker && s.Replica.Raft.Stats().Has(node.ID) {
		// A demoted manager stops its Raft when it gets a worker's certificate. Its vote is needed
		// until it has left the group.
		return nil, api.Errorf(api.CodeUnavailable, "node %s was demoted, but has not left the managers' Raft group yet: try again in a moment", node.Hostname)
	}
	return s.Certify(ctx, snap, req.Request, node.Role, node.ID)
}

// Certify signs the certificate of a node or user, and adds what its owner needs to trust
// others.
func (s *Server) Certify(ctx context.Context, snap *api.Snapshot, request []byte, role api.Role, id api.NodeID) (*api.Certificate, error) {
	certificate, err := s.sign(ctx, snap.Cluster, request, pki.Identity{Cluster: snap.Cluster.ID, Role: role, Node: id})
	if err != nil {
		return nil, err
	}
	return &api.Certificate{Node: certificate, Chain: snap.Cluster.Chain(), Roots: snap.Cluster.Roots()}, nil
}

// sign has the cluster's authority, internal or external, sign a request.
func (s *Server) sign(ctx context.Context, cluster *api.Cluster, request []byte, id pki.Identity) ([]byte, error) {
	issuer := cluster.Issuer()
	if issuer.External == nil {
		authority, err := pki.LoadAuthority(*issuer)
		if err != nil {
			return nil, err
		}
		return authority.Issue(s.Rand, request, id, cluster.CertificateLife, s.Now())
	}
	if _, err := pki.RequestKey(request); err != nil {
		return nil, err
	}
	return s.Sign(ctx, issuer, request, id)
}
