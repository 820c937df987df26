package members

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Whoever has the CA's key can make a certificate in any name. So an urgent rotation renews only the certificates that
// the leader has seen at the nodes' recorded addresses, and the one of the admin who starts it.

const (
	// rollCallTime limits one attempt to reach a node.
	rollCallTime = 2 * time.Second
	// RollCallPatience is how long an urgent rotation tries to reach a node that is ready, before it locks that node out.
	RollCallPatience = 10 * time.Second
	rollCallPause    = 200 * time.Millisecond
)

// Roll has the certificates that the nodes have shown at their addresses. It lacks the nodes that did not answer.
type Roll map[api.NodeID]api.Fingerprint

// CallRoll asks the nodes for their certificates. It tries ready nodes again for as long as patience lasts.
// It fails if ctx ends, because the nodes that are missing then may only have been slow.
func (s *Server) CallRoll(ctx context.Context, nodes []*api.Node, patience time.Duration) (Roll, error) {
	var mu sync.Mutex
	roll := Roll{}
	ask := func(n *api.Node) (answered bool) {
		attempt, cancel := context.WithTimeout(ctx, rollCallTime)
		defer cancel()
		certificate, err := s.Peers.Certificate(attempt, n)
		if err != nil {
			return false
		}
		mu.Lock()
		defer mu.Unlock()
		roll[n.ID] = certificate
		return true
	}
	patient, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	began := time.Now()
	var asking sync.WaitGroup
	for _, n := range nodes {
		asking.Go(func() {
			if !ask(n) && n.State == api.NodeReady {
				wait.Poll(patient, rollCallPause, func() bool { return patient.Err() == nil && ask(n) })
			}
		})
	}
	asking.Wait()
	if patience > 0 && time.Since(began) > rollCallPause { // a node may have renewed its certificate during the wait
		answered := slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { return roll[n.ID] == "" })
		for _, n := range answered {
			asking.Go(func() { ask(n) })
		}
		asking.Wait()
	}
	return roll, ctx.Err()
}

// rotateUrgently is RotateAuthority without a grace period. It takes the place of an ordinary rotation in progress.
func (s *Server) rotateUrgently(ctx context.Context, req *api.RotateAuthorityRequest) (*api.AuthorityStatus, error) {
	roll, err := s.CallRoll(ctx, api.Sorted(s.Replica.Snapshot().Nodes), RollCallPatience)
	if err != nil {
		return nil, err
	}
	err = s.ChangeCluster(ctx, func(snap *api.Snapshot, next *api.Cluster) error {
		if next.Rotation != nil && next.Rotation.Urgency != nil {
			return alreadyRotating(next.Rotation)
		}
		return s.BeginUrgentRotation(ctx, snap, next, req, roll)
	})
	if err != nil {
		return nil, err
	}
	return s.Authority(ctx, &api.Empty{})
}

// BeginUrgentRotation starts the replacement of a compromised authority, in a copy of the cluster. It also replaces
// the join secrets and ends all sign-ins. The next authority of a rotation in progress is dropped, because the
// intruder may know it too.
func (s *Server) BeginUrgentRotation(ctx context.Context, snap *api.Snapshot, next *api.Cluster, req *api.RotateAuthorityRequest, roll Roll) error {
	if err := s.checkQuorumIn(snap, roll); err != nil {
		return err
	}
	rotation, err := s.rotation(next, req)
	if err != nil {
		return err
	}
	rotation.Urgency = &api.Urgency{}
	distrust := next.DistrustFor(&rotation.Next)
	if distrust == nil {
		return api.Errorf(api.CodeInvalid, "the next CA has the key of the present one: without a grace period, give a CA with a new key")
	}
	for _, id := range api.SortedKeys(roll) {
		if snap.Nodes[id] != nil {
			distrust.Spared = append(distrust.Spared, roll[id])
			rotation.Urgency.Answered = append(rotation.Urgency.Answered, id)
		}
	}
	if caller := rpc.CallerOf(ctx); caller.Role == api.RoleUser {
		distrust.Spared = append(distrust.Spared, rpc.ProofOf(ctx).Certificate)
		if req.AwaitAdmin {
			rotation.Urgency.Admin = caller.Node
			rotation.Until = rotation.Started.Add(api.UrgentAdminWait)
		}
	}
	s.ReplaceToken(next, api.RoleWorker)
	s.ReplaceToken(next, api.RoleManager)
	EndSignIns(next)
	next.Rotation, next.Distrust = rotation, distrust
	return nil
}

// checkQuorumIn refuses a rotation that would lock out so many managers that the rest has no quorum.
func (s *Server) checkQuorumIn(snap *api.Snapshot, roll Roll) error {
	silent := s.neededAmong(snap, func(n *api.Node) bool {
		_, answered := roll[n.ID]
		return !answered
	})
	if len(silent) > 0 {
		return api.Errorf(api.CodeUnavailable, "the CA was not replaced: the leader cannot connect to the managers %s, and the others would have no quorum. Try again when they answer",
			strings.Join(silent, ", "))
	}
	return nil
}

// EndSignIns ends all sessions and links of the web UI, in a copy of the cluster.
func EndSignIns(next *api.Cluster) {
	if next.UI != nil {
		next.UI = &api.UISettings{Port: next.UI.Port}
	}
}

// confirmAdmin ends an urgent rotation's wait for its admin, in a copy of the cluster, if that admin calls with a
// certificate of the next authority. It reports whether it has done so.
func confirmAdmin(ctx context.Context, next *api.Cluster) bool {
	if next.Rotation == nil || next.Rotation.Urgency == nil {
		return false
	}
	rotation := *next.Rotation
	urgency := *rotation.Urgency
	if urgency.Admin != rpc.CallerOf(ctx).Node || rpc.ProofOf(ctx).Signer != rotation.Next.KeyFingerprint() {
		return false
	}
	urgency.Admin = ""
	rotation.Urgency = &urgency
	next.Rotation = &rotation
	return true
}
