package agents

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/control/internal/pace"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// StreamState streams the cluster's state to an agent: first the whole state, or what the agent's view lacks, then
// every change in the order of the log. Once the node's kernel has an update, the agent acknowledges the
// update's index with its next Report. A node has one stream: a new stream ends the previous one.
func (s *Server) StreamState(ctx context.Context, req *api.StreamStateRequest, send func(*rpc.Encoded) error) error {
	if err := feature.OwnCall(ctx, req.Node); err != nil {
		return err
	}
	ctx, end := s.beginStream(ctx, req.Node)
	defer end()
	if err := s.resume(ctx, req, send); !needsWholeState(err) {
		return err
	}
	var oldest api.Index
	for {
		if s.Replica.Snapshot().Nodes[req.Node] == nil {
			return feature.NotMember(req.Node)
		}
		at, err := s.views.sendFull(ctx, req.Node, s.Program, oldest, send)
		if err != nil {
			return err
		}
		if err := s.follow(ctx, req.Node, s.Replica.Watch(at).Next, send); !needsWholeState(err) {
			return err
		}
		oldest = at + 1
	}
}

// errOtherView means that this manager's changes do not fit the agent's view.
var errOtherView = errors.New("the view is of another log or another program")

func needsWholeState(err error) bool {
	return errors.Is(err, errOtherView) || errors.Is(err, store.ErrTooOld)
}

// resume sends all changes after the agent's view. The first update follows at once, because agents are patient only with that one.
//
// The agent may be ahead of this manager, as after the loss of a leader. The manager does not send the entries that the
// agent already has, but checks them for a new epoch. A restored cluster reuses indexes, so the agent then needs the whole state.
func (s *Server) resume(ctx context.Context, req *api.StreamStateRequest, send func(*rpc.Encoded) error) error {
	have, snap := req.Have, s.Replica.Snapshot()
	if have.Index == 0 || req.Program != s.Program || have.Epoch != snap.Version().Epoch || snap.Nodes[req.Node] == nil {
		return errOtherView
	}
	watch := s.Replica.Watch(min(have.Index, snap.Index))
	if have.Index >= snap.Index {
		if err := sendUpdate(req.Node, send, newEncodedChanges(have.Index)); err != nil {
			return err
		}
	}
	return s.follow(ctx, req.Node, func(ctx context.Context) ([]store.Delta, error) { return nextAfter(ctx, watch, have) }, send)
}

// nextAfter waits for the watch's next entries after a version. It returns errOtherView if another epoch begins.
func nextAfter(ctx context.Context, watch *store.Watch, have api.Version) (news []store.Delta, err error) {
	beginsEpoch := func(c api.Change) bool { return c.Cluster != nil && c.Cluster.Epoch != have.Epoch }
	for len(news) == 0 {
		deltas, err := watch.Next(ctx)
		if err != nil {
			return nil, err
		}
		for _, d := range deltas {
			if slices.ContainsFunc(d.Changes, beginsEpoch) {
				return nil, errOtherView
			}
			if d.Index > have.Index {
				news = append(news, d)
			}
		}
	}
	return news, nil
}

// receiveTime is how long an agent may take to receive an update. Other agents may be waiting
// to receive the whole state.
const receiveTime = time.Minute

// follow sends all changes that next returns. It returns store.ErrTooOld if the agent has fallen
// too far behind.
func (s *Server) follow(ctx context.Context, node api.NodeID, next func(context.Context) ([]store.Delta, error), send func(*rpc.Encoded) error) error {
	var pacer pace.Pace
	for {
		deltas, err := next(ctx)
		if err != nil {
			return errors.Join(context.Cause(ctx), err)
		}
		encoded := make([]*encodedChanges, len(deltas))
		for i, d := range deltas {
			if encoded[i], err = s.views.encodeDelta(d); err != nil {
				return err
			}
			if encoded[i].removed[node] {
				return feature.NotMember(node)
			}
		}
		if err := sendUpdate(node, send, encoded...); err != nil {
			return err
		}
		rest := pacer.Rest(time.Now(), len(s.Replica.Snapshot().Nodes))
		if rest > pace.Shortest && hasBacklog(s.Replica.TasksByNode(node)) {
			rest *= 2
		}
		if !wait.Sleep(ctx, rest) {
			return context.Cause(ctx)
		}
	}
}

func sendUpdate(node api.NodeID, send func(*rpc.Encoded) error, changes ...*encodedChanges) error {
	update, err := encodeStateUpdate(node, api.StateUpdate{}, changes...)
	if err != nil {
		return err
	}
	return send(update)
}

var errNextStream = api.Errorf(api.CodeUnavailable, "the node has opened another stream of the state")

// beginStream registers a node's stream and ends the previous one. The caller calls end
// when the stream is over.
func (s *Server) beginStream(ctx context.Context, node api.NodeID) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if previous, open := s.streams.Swap(node, &cancel); open {
		(*previous.(*context.CancelCauseFunc))(errNextStream)
	}
	return ctx, func() {
		cancel(nil)
		s.streams.CompareAndDelete(node, &cancel)
	}
}

// hasBacklog reports whether a node has more tasks to create or remove than it handles at a time. Such a
// node loses little by later news, so its stream pauses twice as long.
func hasBacklog(tasks []*api.Task) bool {
	const atOnce = 2
	waiting := 0
	for _, t := range tasks {
		creates := t.IsWanted() && !t.IsPending() && t.AwaitsStart()
		if creates || t.Desired == api.DesiredRemove && !t.Status.Removed {
			waiting++
		}
	}
	return waiting > atOnce
}

// Followers returns the nodes that follow the state on this manager.
func (s *Server) Followers() (nodes []api.NodeID) {
	for node := range s.streams.Range {
		nodes = append(nodes, node.(api.NodeID))
	}
	return nodes
}
