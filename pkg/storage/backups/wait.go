package backups

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// obsolete is the error of work that a change of the state has made pointless.
type obsolete struct{ error }

func (o obsolete) Unwrap() error { return o.error }

// while returns a context that ends when check returns an error for a state. The context's cause is that error, as
// an obsolete.
func (s *server) while(ctx context.Context, check func(*api.Snapshot) error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		if err := s.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) { return false, check(snap) }); ctx.Err() == nil {
			cancel(obsolete{err})
		}
	}()
	return ctx, func() { cancel(nil) }
}

// whileReady returns a context that ends when a node is lost. A call to a dead machine would wait much longer.
func (s *server) whileReady(ctx context.Context, node api.NodeID) (_ context.Context, stop func()) {
	name := find.Hostname(s.Replica.Snapshot(), node)
	return s.while(ctx, func(snap *api.Snapshot) error {
		if !volume.IsReady(snap, node) {
			return api.Errorf(api.CodeConflict, "node %s is not available", name)
		}
		return nil
	})
}

// whileLeading returns a context that ends when this manager stops leading.
func (s *server) whileLeading(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		wait.Poll(ctx, tick/4, func() bool { return !s.Leads() })
		cancel(errNotLeading)
	}()
	return ctx, func() { cancel(nil) }
}

// onNode makes a call to a node while the node is ready, and names the node in its error.
func (s *server) onNode(ctx context.Context, id api.NodeID, call func(context.Context, *api.Node) error) error {
	n := s.Replica.Snapshot().Nodes[id]
	if n == nil {
		return api.Errorf(api.CodeConflict, "node %s was removed", id)
	}
	ctx, stop := s.whileReady(ctx, id)
	defer stop()
	err := call(ctx, n)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return &nodeError{hostname: n.Hostname, err: err}
}

// nodeError is the failure of a call to a node.
type nodeError struct {
	hostname string
	err      error
	// unanswered is set if the connection has failed, so that the node has given no result.
	unanswered bool
}

func (e *nodeError) Error() string { return "on node " + e.hostname + ": " + e.err.Error() }
func (e *nodeError) Unwrap() error { return e.err }
