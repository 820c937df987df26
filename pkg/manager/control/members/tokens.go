package members

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/pki"
)

// roleOf returns the role that belongs to a join token's secret.
func roleOf(cluster *api.Cluster, secret string) (api.Role, error) {
	is := func(valid string) bool { return subtle.ConstantTimeCompare([]byte(secret), []byte(valid)) == 1 }
	rotation := cmp.Or(cluster.Rotation, &api.Rotation{})
	switch {
	case secret == "":
	case is(cluster.ManagerToken), is(rotation.OldManagerToken):
		return api.RoleManager, nil
	case is(cluster.WorkerToken), is(rotation.OldWorkerToken):
		return api.RoleWorker, nil
	}
	digest := sha256.Sum256([]byte(secret))
	if slices.ContainsFunc(cluster.RotatedTokens, func(old []byte) bool { return bytes.Equal(old, digest[:]) }) {
		return "", api.Errorf(api.CodeDenied,
			"the join token is no longer valid: it was replaced with `orch join-token --rotate`, with the CA or after a break-in; get the new one with `orch join-token worker|manager` on a manager")
	}
	return "", api.Errorf(api.CodeDenied,
		"the join token is wrong: this cluster never had it; get a valid one with `orch join-token worker|manager` on a manager")
}

// JoinTokens returns the tokens to join the cluster through this manager, which is the leader.
func (s *Server) JoinTokens(context.Context, *api.Empty) (*api.JoinTokens, error) {
	snap := s.Replica.Snapshot()
	if snap.Cluster == nil || snap.Nodes[s.Node] == nil {
		return nil, feature.NoState()
	}
	// The token names the authority of this manager's certificate, which may still be the old one.
	authority := &snap.Cluster.Authority
	if next := snap.Cluster.Issuer(); snap.Nodes[s.Node].Info.Issuer == next.ID() {
		authority = next
	}
	token := pki.Token{Digest: pki.DigestOf(authority.Certificate), Addr: snap.Nodes[s.Node].APIAddr()}
	worker, manager := token, token
	worker.Role, worker.Secret = api.RoleWorker, snap.Cluster.WorkerToken
	manager.Role, manager.Secret = api.RoleManager, snap.Cluster.ManagerToken
	return &api.JoinTokens{Worker: worker.String(), Manager: manager.String()}, nil
}

// RotateToken replaces the join token of a role. The old token becomes invalid; nodes that
// joined with it stay.
func (s *Server) RotateToken(ctx context.Context, req *api.RotateTokenRequest) (*api.JoinTokens, error) {
	if req.Role != api.RoleWorker && req.Role != api.RoleManager {
		return nil, api.Errorf(api.CodeInvalid, "unknown role %q: use worker or manager", req.Role)
	}
	err := s.ChangeCluster(ctx, func(_ *api.Snapshot, next *api.Cluster) error {
		s.ReplaceToken(next, req.Role)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.JoinTokens(ctx, &api.Empty{})
}

// ReplaceToken gives a role a new join secret, in a copy of the cluster. All earlier secrets of the role end at once.
func (s *Server) ReplaceToken(next *api.Cluster, role api.Role) {
	rotation := *cmp.Or(next.Rotation, &api.Rotation{})
	present, old := &next.WorkerToken, &rotation.OldWorkerToken
	if role == api.RoleManager {
		present, old = &next.ManagerToken, &rotation.OldManagerToken
	}
	next.RetireToken(*old)
	next.RetireToken(*present)
	*old = ""
	*present = api.NewID(s.Rand)
	if next.Rotation != nil {
		next.Rotation = &rotation
	}
}
