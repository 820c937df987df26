package feature

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A client repeats a write whose answer was lost. A handler calls one function of this file, once, so that the
// write is not made twice. Results are stored in the state, so they must have no token and no key.
// A handler may use Replica.CommitPlan for changes that do no harm when they are made again.

// Call is a client's write, as the leader knows it.
type Call struct {
	// Key names the call's receipt.
	Key string
	// Earlier is the receipt of an earlier attempt, or nil. The leader has looked for it in the term Term.
	Earlier *store.Receipt
	Term    uint64
}

type callKey struct{}

// WithCall returns the context for the handler of a call. The zero Call stands for a client that does not repeat.
func WithCall(ctx context.Context, call Call) context.Context {
	var answer *rpc.Answer
	if r := call.Earlier; r != nil && r.Final {
		answer = &rpc.Answer{Response: r.Result, Index: r.Index}
	}
	return context.WithValue(rpc.WithAnswer(ctx, answer), callKey{}, call)
}

// Write returns the changes for a state, and their result. It is called again after a conflict.
type Write[T any] func(*api.Snapshot) ([]api.Change, *T, error)

// Respond commits a write whose result is the procedure's response. A repeated call gets this response, and does
// not reach the handler.
func Respond[Res any](ctx context.Context, m *Manager, write Write[Res]) (*Res, error) {
	return once(ctx, m, m.Replica.CommitCall, write, final)
}

// final keeps the receipt of a write as the procedure's response.
func final(r *store.Receipt, changes []api.Change) bool {
	r.Final = true
	return len(changes) > 0
}

// Remember commits a write after which the handler has more to do, such as adding a key to its response.
// In a repeated call, Remember returns the first result and does not call write.
func Remember[T any](ctx context.Context, m *Manager, write Write[T]) (*T, error) {
	return once(ctx, m, m.Replica.CommitCall, write, func(_ *store.Receipt, changes []api.Change) bool { return len(changes) > 0 })
}

// Decide stores what a handler is about to do outside the state. In a repeated call, Decide returns the first
// decision and does not call decide.
func Decide[T any](ctx context.Context, m *Manager, decide func(*api.Snapshot) (*T, error)) (*T, error) {
	return once(ctx, m, m.Replica.CommitCall, func(snap *api.Snapshot) ([]api.Change, *T, error) {
		decision, err := decide(snap)
		return nil, decision, err
	}, func(*store.Receipt, []api.Change) bool { return true })
}

// once commits a write with a receipt. keep completes the receipt, and reports whether to store it.
func once[T any](ctx context.Context, m *Manager, commit func(context.Context, leader.CallPlan) (api.Index, error),
	write Write[T], keep func(*store.Receipt, []api.Change) bool) (*T, error) {
	result := new(T)
	call, _ := ctx.Value(callKey{}).(Call)
	if r := call.Earlier; r != nil {
		return result, (&rpc.Answer{Response: r.Result, Index: r.Index}).Decode(result)
	}
	index, err := commit(ctx, func(snap *api.Snapshot) (changes []api.Change, _ []*store.Receipt, err error) {
		if changes, result, err = write(snap); err != nil || call.Key == "" {
			return changes, nil, err
		}
		receipt := &store.Receipt{Call: call.Key, At: m.Timestamp()}
		if !keep(receipt, changes) {
			return nil, nil, nil
		}
		if m.Replica.Raft.Leads() != call.Term { // another leader may have answered another attempt
			return nil, nil, api.NotDone("the leader has just changed, nothing was done: try again")
		}
		if receipt.Result, err = json.Marshal(result); err != nil {
			return nil, nil, fmt.Errorf("store the result of a write: %w", err)
		}
		return changes, []*store.Receipt{receipt}, nil
	})
	if err != nil {
		return nil, err
	}
	if indexed, is := any(result).(api.Indexed); is {
		indexed.SetIndex(index)
	}
	return result, nil
}
