package backups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// Long work runs on a node as an order, which goes on while the leader changes. Each leader derives the same ID for
// it from the state, or from the call that a client repeats. So the next leader finds the work again.

// errNotLeading ends a call whose work may go on. The client repeats the call at the next leader.
var errNotLeading = api.Unsettled("the leader has changed: try again")

// interruptedByLeader reports whether a call has failed because its leader's term has ended.
func (s *server) interruptedByLeader(ctx context.Context, err error) bool {
	answer, _ := errors.AsType[*api.Error](err)
	return errors.Is(context.Cause(ctx), errNotLeading) || !s.Leads() || answer != nil && (answer.NotDone || answer.Unsettled)
}

// digest returns an ID of 12 characters that is the same for the same parts.
func digest(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return hex.EncodeToString(sum[:6])
}

// ownerCall begins the owner of work that a user has asked for.
const ownerCall = "call-"

// ownerOf returns the beginning of the IDs of a call's orders. It is empty for a client that does not repeat calls.
func ownerOf(callID string) string {
	if callID == "" {
		return ""
	}
	return ownerCall + digest(callID) + "/"
}

// An order waits for a ready node whose daemon does not answer, as during a restart or a stall. It waits for one
// lease, and at least for restartPatience.
const restartPatience = 10 * time.Second

// attend makes a call to a node, and makes it again while no connection can be made. With the ID of an order, it
// cancels that order if the state makes it pointless. The order goes on if only the term, the client or the daemon ends.
func (s *server) attend(ctx context.Context, node api.NodeID, id string, call func(context.Context, *rpc.Client) error) error {
	err := s.onNode(ctx, node, func(ctx context.Context, n *api.Node) error {
		for end := time.Now().Add(max(restartPatience, s.Replica.Snapshot().Cluster.LeaseTimeout)); ; wait.Sleep(ctx, tick/4) {
			if err := call(ctx, s.Peers.Node(n)); !rpc.Unreached(err) || ctx.Err() != nil || time.Now().After(end) {
				return err
			}
		}
	})
	if failed, is := errors.AsType[*nodeError](err); is {
		failed.unanswered = !errors.As(err, new(*api.Error))
	}
	if n := s.Replica.Snapshot().Nodes[node]; id != "" && n != nil && errors.As(context.Cause(ctx), new(obsolete)) {
		s.endOrders(context.WithoutCancel(ctx), id, n)
	}
	return err
}

// runOrder starts an order on a node unless it is there already, and follows it to its end.
func runOrder[Req, Res any](ctx context.Context, s *server, node api.NodeID, id string, call api.StreamCall[Req, Res], req *Req, each func(*Res) error) error {
	err := s.attend(ctx, node, id, func(ctx context.Context, c *rpc.Client) error {
		return rpc.Follow(rpc.WithCallID(ctx, id), c, call, req, each)
	})
	return followAgain(ctx, s, node, id, err, each)
}

// resume follows an order to its end, if the node has it.
func (s *server) resume(ctx context.Context, node api.NodeID, id string, report func(*api.Progress) error) (found bool, _ error) {
	found, err := followOrder(ctx, s, node, id, report)
	return found, followAgain(ctx, s, node, id, err, report)
}

// followAgain follows an order for as long as only the connection to its node breaks. err is from the last call.
func followAgain[Res any](ctx context.Context, s *server, node api.NodeID, id string, err error, each func(*Res) error) error {
	for errors.As(err, new(*nodeError)) && !errors.As(err, new(*api.Error)) && !rpc.Unreached(err) && ctx.Err() == nil {
		wait.Sleep(ctx, tick/4)
		found, next := followOrder(ctx, s, node, id, each)
		if !found {
			break // the daemon was restarted, and has lost the work
		}
		err = next
	}
	return err
}

// followOrder makes one call that follows an order. Res is api.BackupProgress, or its part api.Progress.
func followOrder[Res any](ctx context.Context, s *server, node api.NodeID, id string, each func(*Res) error) (found bool, _ error) {
	if id == "" {
		return false, nil
	}
	err := s.attend(ctx, node, id, func(ctx context.Context, c *rpc.Client) error {
		return rpc.Follow(ctx, c, api.StreamCall[work.OrderRef, Res](work.CallFollowOrder), &work.OrderRef{ID: id}, each)
	})
	if answer, is := errors.AsType[*api.Error](err); is && answer.Message == work.ErrNoOrder.Error() {
		return false, nil
	}
	return true, err
}

// runningOrders returns the IDs of the orders that run on each ready node and use a store; "": any store.
func (s *server) runningOrders(ctx context.Context, store string) map[api.NodeID][]work.OrderRef {
	running, nodes := map[api.NodeID][]work.OrderRef{}, find.ReadyNodes(s.Replica.Snapshot(), find.AnyNode)
	for _, a := range feature.AskNodes(ctx, s.Manager, work.CallStoreOrders, nodes, &api.StoreRequest{Name: store}, feature.CheckTimeout).Nodes {
		if a.Answer != nil && len(*a.Answer) > 0 {
			running[a.Node] = *a.Answer
		}
	}
	return running
}

// endOrders cancels the orders whose IDs begin with prefix. A node that misses this call gives them up later.
func (s *server) endOrders(ctx context.Context, prefix string, nodes ...*api.Node) {
	feature.AskNodes(ctx, s.Manager, work.CallEndOrders, nodes, &work.OrderRef{ID: prefix}, feature.CheckTimeout)
}

// cancelCall ends the work of a backup or a test restore that its user has interrupted.
func (s *server) cancelCall(ctx context.Context, req *api.CancelCallRequest) (*api.Empty, error) {
	if req.Call == "" {
		return nil, api.Errorf(api.CodeInvalid, "the request names no call")
	}
	s.endOrders(ctx, ownerOf(req.Call), find.ReadyNodes(s.Replica.Snapshot(), find.AnyNode)...)
	s.leftovers.release(ownerOf(req.Call))
	return &api.Empty{}, nil
}

// startInTurn is Start for the work of a call. A repeated call does not wait for other jobs: they may be waiting on
// the node for this call's order.
func (s *server) startInTurn(ctx context.Context, claims ...claim) (_ context.Context, finish func(), _ error) {
	if !rpc.AttemptOf(ctx).Repeated {
		return s.Start(ctx, claims...)
	}
	if running, finish, other := s.TryStart(ctx, claims...); other == nil {
		return running, finish, nil
	}
	return ctx, func() {}, nil
}
