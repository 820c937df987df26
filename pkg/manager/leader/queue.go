package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// Each edit of a stack adds the stack's next release, so two edits that are planned on the same state conflict. The
// queue plans each edit on top of the previous one instead. Edits that have waited together share an entry where
// the result is the same as with separate entries.

// maxShared limits the writes of one entry.
const maxShared = 64

// queue has the writes that wait for their turn.
type queue struct {
	mu      sync.Mutex
	waiting []*write
	running bool // a goroutine commits the waiting writes
}

// write is a call of CommitInTurn.
type write struct {
	ctx  context.Context //nolint:containedctx // the caller waits
	plan CallPlan

	receipts []*store.Receipt // of the latest plan

	done     chan struct{} // closed when the following fields are final
	index    api.Index
	err      error
	panicked any
}

// CommitInTurn is CommitCall for changes that may write a stack's releases. Its calls never conflict with each
// other. plan runs in another goroutine, and may see changes that are committed together with its own.
func (r *Replica) CommitInTurn(ctx context.Context, plan CallPlan) (api.Index, error) {
	w := &write{ctx: ctx, plan: plan.checked(volume.ConsentOf(ctx)), done: make(chan struct{})}
	if first := r.queue.add(w); first {
		go func() {
			for writes := r.queue.take(); len(writes) > 0; writes = r.queue.take() {
				r.queue.putBack(r.commitFirst(writes))
			}
		}()
	}
	select {
	case <-w.done:
	case <-ctx.Done():
		if r.queue.remove(w) {
			return 0, errNoTurn
		}
		<-w.done
	}
	if w.panicked != nil {
		panic(w.panicked) // the server survives a panic in the request's own goroutine
	}
	return w.index, w.err
}

var errNoTurn = api.NotDone("the leader is busy with other changes, nothing was done: try again")

// add reports whether the caller must start the goroutine that commits. The cluster's own writes go before those of
// users, because the leader's loop waits for them.
func (q *queue) add(w *write) (first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	byUser := func(w *write) bool { return api.AuthorOf(w.ctx) != api.Author{} }
	at := slices.IndexFunc(q.waiting, byUser)
	if at < 0 || byUser(w) {
		at = len(q.waiting)
	}
	first, q.running, q.waiting = !q.running, true, slices.Insert(q.waiting, at, w)
	return first
}

// remove reports whether the write was still waiting.
func (q *queue) remove(w *write) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	had := len(q.waiting)
	q.waiting = slices.DeleteFunc(q.waiting, func(other *write) bool { return other == w })
	return len(q.waiting) < had
}

// take removes the oldest write and others of its author, because an entry names one author. If it returns none,
// the goroutine that commits must end.
func (q *queue) take() (writes []*write) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var rest []*write
	for _, w := range q.waiting {
		switch {
		case w.ctx.Err() != nil:
			w.err = errNoTurn
			close(w.done)
		case len(writes) == 0 || len(writes) < maxShared && api.AuthorOf(w.ctx) == api.AuthorOf(writes[0].ctx):
			writes = append(writes, w)
		default:
			rest = append(rest, w)
		}
	}
	q.waiting, q.running = rest, len(writes) > 0
	return writes
}

// putBack returns writes of one author to the queue, ahead of that author's newer writes. A user's writes follow
// those of other authors, so that one user cannot keep the others waiting.
func (q *queue) putBack(writes []*write) {
	if len(writes) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	by := api.AuthorOf(writes[0].ctx)
	if by == (api.Author{}) {
		q.waiting = slices.Concat(writes, q.waiting)
		return
	}
	var others, newer []*write
	for _, w := range q.waiting {
		if api.AuthorOf(w.ctx) == by {
			newer = append(newer, w)
		} else {
			others = append(others, w)
		}
	}
	q.waiting = slices.Concat(others, writes, newer)
}

// commitFirst commits at least one of the writes, and returns the rest.
func (r *Replica) commitFirst(writes []*write) (rest []*write) {
	ctx, stop := whileAnyWaits(writes)
	defer stop()
	var n int
	index, err := r.commitChecked(ctx, func(snap *api.Snapshot) (changes []api.Change, receipts []*store.Receipt, _ error) {
		changes, n = planEntry(snap, writes)
		for _, w := range writes[:n] {
			receipts = append(receipts, w.receipts...)
		}
		return changes, receipts, nil
	})
	// The entry is too large, or one of its writes keeps conflicting. The other writes must not fail for that.
	if n > 1 && (api.CodeOf(err) == api.CodeInvalid || errors.Is(err, store.ErrConflict)) {
		return append(r.commitFirst(writes[:n/2]), writes[n/2:]...)
	}
	if errors.Is(err, context.Canceled) { // no caller waits any more, but Raft may still commit the entry
		err = fmt.Errorf("%w: %w", errUncertain, err)
	}
	for _, w := range writes[:n] {
		if w.index = index; err != nil { // also replaces a refusal, which may rest on the failed changes
			w.err = err
		}
		close(w.done)
	}
	return writes[n:]
}

// whileAnyWaits returns a context with the writes' author. It ends when all their contexts have ended.
func whileAnyWaits(writes []*write) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(api.WithAuthor(context.Background(), api.AuthorOf(writes[0].ctx)))
	var ended atomic.Int64
	stops := make([]func() bool, len(writes))
	for i, w := range writes {
		stops[i] = context.AfterFunc(w.ctx, func() {
			if ended.Add(1) == int64(len(writes)) {
				cancel()
			}
		})
	}
	return ctx, func() {
		cancel()
		for _, stop := range stops {
			stop()
		}
	}
}

// planEntry plans the first n writes, each on top of the previous ones. n is at least 1. A write gets an
// entry of its own if it needs the entry's index as the version of new tasks, or if it changes an object again.
func planEntry(snap *api.Snapshot, writes []*write) (entry []api.Change, n int) {
	written, size := make(map[api.Ref]bool), 0
	for _, w := range writes {
		changes := w.run(snap)
		if slices.ContainsFunc(changes, func(c api.Change) bool { return !snap.KeepsTasks(c) || written[c.Ref()] && !snap.ChangesHistory(c) }) {
			if n == 0 {
				return changes, 1
			}
			break
		}
		for _, c := range changes {
			if written[c.Ref()] = true; c.File != nil {
				size += len(c.File.Data)
			}
		}
		entry, n = append(entry, changes...), n+1
		if n == len(writes) || size > entrySize {
			break
		}
		snap = snap.With(changes)
	}
	return api.Merge(entry), n
}

// run plans the write. It returns no changes if the write is refused.
func (w *write) run(snap *api.Snapshot) (changes []api.Change) {
	defer func() { w.panicked = recover() }()
	w.receipts = nil
	changes, receipts, err := w.plan(snap)
	if w.err = err; err != nil {
		return nil
	}
	w.receipts = receipts
	return changes
}
