package members

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/rpc"
)

// maxGrace is the longest time to wait for nodes that are down. By then their certificates
// have expired.
const maxGrace = pki.DefaultLife

// Authority returns the certificate authority, and the progress of its replacement.
func (s *Server) Authority(context.Context, *api.Empty) (*api.AuthorityStatus, error) {
	snap := s.Replica.Snapshot()
	if snap.Cluster == nil {
		return nil, feature.NoState()
	}
	status := &api.AuthorityStatus{Authority: snap.Cluster.Authority.Certificate, Nodes: len(snap.Nodes)}
	if own := certs.OwnAuthority(snap); own != nil {
		status.HTTP = own.Certificate
	}
	if external := snap.Cluster.Issuer().External; external != nil {
		status.External = external.URL
	}
	for _, n := range snap.Unrenewed() {
		status.Waiting = append(status.Waiting, n.Hostname)
		if n.State != api.NodeReady {
			status.Down = append(status.Down, n.Hostname)
		}
	}
	rotation := snap.Cluster.Rotation
	if rotation == nil {
		return status, nil
	}
	status.Next, status.Started, status.Until = rotation.Next.Certificate, rotation.Started, rotation.Until
	status.Urgent = rotation.Urgency != nil
	for _, u := range snap.Cluster.UnrenewedUsers() {
		status.Users = append(status.Users, u.Name)
	}
	return status, nil
}

// RotateAuthority starts to replace the authority. The nodes then renew their certificates,
// and the leader's loop drops the old authority.
func (s *Server) RotateAuthority(ctx context.Context, req *api.RotateAuthorityRequest) (*api.AuthorityStatus, error) {
	if req.Grace < 0 || req.Grace > maxGrace {
		return nil, api.Errorf(api.CodeInvalid, "a grace period of %v: give 0s to %v", req.Grace, maxGrace)
	}
	if req.Grace == 0 {
		return s.rotateUrgently(ctx, req)
	}
	err := s.ChangeCluster(ctx, func(_ *api.Snapshot, next *api.Cluster) error {
		if next.Rotation != nil {
			return alreadyRotating(next.Rotation)
		}
		rotation, err := s.rotation(next, req)
		if err != nil {
			return err
		}
		rotation.OldWorkerToken, rotation.OldManagerToken = next.WorkerToken, next.ManagerToken
		next.WorkerToken, next.ManagerToken = api.NewID(s.Rand), api.NewID(s.Rand)
		next.Rotation = rotation
		next.Distrust = nil // an earlier external authority may return
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.Authority(ctx, &api.Empty{})
}

func alreadyRotating(r *api.Rotation) error {
	return api.Errorf(api.CodeConflict, "the authority is already being replaced, since %s: see `orch ca`; `orch ca finish` does not wait for the remaining nodes", r.Started.Format(time.RFC3339))
}

// rotation returns the next authority, new or named by the request, signed by the present one.
func (s *Server) rotation(cluster *api.Cluster, req *api.RotateAuthorityRequest) (*api.Rotation, error) {
	now := s.Now()
	rotation := &api.Rotation{Started: now, Until: now.Add(req.Grace)}
	var err error
	if rotation.Next, err = s.nextAuthority(cluster, req.Next); err != nil {
		return nil, err
	}
	if external := cluster.Authority.External; external != nil {
		return rotation, crossedOutside(rotation, external, cluster, req, now)
	}
	if req.Cross != nil {
		return nil, api.Errorf(api.CodeInvalid, "the managers sign the next authority's certificate themselves: leave out --cross-cert")
	}
	old, err := pki.LoadAuthority(cluster.Authority)
	if err != nil {
		return nil, err
	}
	rotation.Cross, err = old.CrossSign(s.Rand, rotation.Next.Certificate, now)
	return rotation, err
}

// nextAuthority returns the external authority that the request names, or a new one.
func (s *Server) nextAuthority(cluster *api.Cluster, named *api.Authority) (api.Authority, error) {
	if named == nil {
		next, err := pki.NewAuthority(s.Rand, cluster.ID, s.Now())
		if err != nil {
			return api.Authority{}, err
		}
		return next.Store()
	}
	switch {
	case named.External == nil || named.Key != nil:
		return api.Authority{}, api.Errorf(api.CodeInvalid, "the next authority has no URL to send requests to: add --external-ca")
	case named.ID() == cluster.Authority.ID():
		return api.Authority{}, api.Errorf(api.CodeInvalid, "this is the certificate of the present authority: give the next one's")
	}
	return *named, named.External.Validate()
}

// crossedOutside accepts the next authority's certificate as signed by the present external
// authority. The managers do not have the key to sign it themselves.
func crossedOutside(rotation *api.Rotation, external *api.ExternalCA, cluster *api.Cluster, req *api.RotateAuthorityRequest, now time.Time) error {
	if req.Next == nil || req.Cross == nil {
		return api.Errorf(api.CodeConflict, "the managers do not have the key of the external CA at %s, and cannot replace it by themselves: "+
			"have it sign the certificate of the next CA (same name and key), and give --cross-cert, --ca-cert and --external-ca", external.URL)
	}
	rotation.Cross = req.Cross
	return pki.CheckCross(req.Cross, cluster.Authority.Certificate, rotation.Next.Certificate, now)
}

// FinishRotation drops the old authority at once. Nodes with an old certificate then have to
// join again. Users need a new certificate.
func (s *Server) FinishRotation(ctx context.Context, _ *api.Empty) (*api.AuthorityStatus, error) {
	if err := s.ChangeCluster(ctx, func(snap *api.Snapshot, next *api.Cluster) error {
		if next.Rotation == nil {
			return api.Errorf(api.CodeConflict, "the authority is not being replaced: `orch ca rotate` starts that")
		}
		if n := snap.Nodes[s.Node]; n == nil || n.Info.Issuer != next.Issuer().ID() {
			return api.Errorf(api.CodeConflict, "the leader does not have a certificate of the new authority yet: try again in a moment")
		}
		unrenewed := s.neededAmong(snap, func(n *api.Node) bool { return n.Info.Issuer != next.Issuer().ID() })
		if len(unrenewed) > 0 {
			return api.Errorf(api.CodeConflict, "the managers %s do not have a certificate of the new authority yet, and the others would have no quorum: "+
				"try again when `orch ca` no longer waits for them", strings.Join(unrenewed, ", "))
		}
		proof := rpc.ProofOf(ctx)
		*next = *next.Rotated()
		if next.Distrust.Refuses(proof) { // the caller's open connection has to carry the response
			next.Distrust.Spared = []api.Fingerprint{proof.Certificate}
		}
		return nil
	}); err != nil {
		return nil, err
	}
	return s.Authority(ctx, &api.Empty{})
}

// neededAmong returns the sorted names of the voting managers that would be locked out, if the rest has no quorum.
// Otherwise it returns nil.
func (s *Server) neededAmong(snap *api.Snapshot, isLockedOut func(*api.Node) bool) (names []string) {
	group := s.Replica.Raft.Stats()
	var voters int
	for _, n := range snap.Managers() {
		if !group.Votes(n.ID) {
			continue
		}
		voters++
		if isLockedOut(n) {
			names = append(names, n.Hostname)
		}
	}
	if voters-len(names) >= api.Quorum(voters) {
		return nil
	}
	slices.Sort(names)
	return names
}
