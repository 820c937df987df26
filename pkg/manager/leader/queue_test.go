package leader

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
)

// writeOf returns a user's write of one change. The user "" is the cluster itself.
func writeOf(ctx context.Context, user string, c api.Change) *write {
	return &write{ctx: api.WithAuthor(ctx, api.Author{User: user}), done: make(chan struct{}), plan: func(*api.Snapshot) ([]api.Change, []*store.Receipt, error) {
		return []api.Change{c}, nil, nil
	}}
}

// release returns a change that can share an entry.
func release(id string) api.Change {
	return api.Change{File: &api.File{ID: api.FileID(id), Class: api.ClassRelease, Name: id}}
}

// A write that needs its own entry gets it, although its author keeps sending other writes.
func TestLaterWritesDoNotStarveAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		alone := writeOf(t.Context(), "ann", api.Change{Network: &api.Network{ID: "n", Name: "n"}})
		r.queue.add(writeOf(t.Context(), "ann", release("first")))
		r.queue.add(alone)
		for turn := range 10 {
			writes := r.queue.take()
			r.queue.add(writeOf(t.Context(), "ann", release(fmt.Sprint(turn)))) // arrives during the commit
			r.queue.putBack(r.commitFirst(writes))
		}
		if r.Snapshot().Networks["n"] == nil {
			t.Errorf("the write still waits after 10 entries: %v", alone.err)
		}
	})
}

// Writes that are put back let other users go first, unless they are the cluster's own.
func TestOrderAfterPutBack(t *testing.T) {
	for author, want := range map[string][]string{"ann": {"bob", "ann", "ann"}, "": {"", "", "bob"}} {
		var q queue
		q.add(writeOf(t.Context(), author, api.Change{}))
		q.add(writeOf(t.Context(), "bob", api.Change{}))
		q.putBack([]*write{writeOf(t.Context(), author, api.Change{})})
		var got []string
		for _, w := range q.waiting {
			got = append(got, api.AuthorOf(w.ctx).User)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("writes of %q (-want +got):\n%s", author, diff)
		}
	}
}

// A write that always conflicts does not fail the writes that have waited with it.
func TestConflictFailsOnlyItsWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		stale := release("stale")
		stale.File.Meta.Modified = 1
		writes := []*write{writeOf(t.Context(), "ann", release("a")), writeOf(t.Context(), "ann", stale), writeOf(t.Context(), "ann", release("b"))}
		for rest := writes; len(rest) > 0; {
			rest = r.commitFirst(rest)
		}
		if writes[0].err != nil || !errors.Is(writes[1].err, store.ErrConflict) || writes[2].err != nil {
			t.Errorf("got %v; %v; %v; want only the second write to conflict", writes[0].err, writes[1].err, writes[2].err)
		}
	})
}

// A write whose time ends after its entry was proposed has an unknown outcome.
func TestTimeoutDuringACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := lead(t)
		for i := range 100 { // the commit may be faster than the end of the context
			ctx, cancel := context.WithDeadline(t.Context(), time.Now())
			w := writeOf(ctx, "ann", release(fmt.Sprint(i)))
			r.commitFirst([]*write{w})
			if cancel(); w.err != nil && !errors.Is(w.err, errUncertain) {
				t.Fatalf("got %v, want %v", w.err, errUncertain)
			}
		}
	})
}

// A step commits its plan, however long the outcomes of releases have waited in the queue.
func TestStepAfterSlowOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, tracker := lead(t)
		if _, err := r.Commit(t.Context(), []api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}, release("r")}); err != nil {
			t.Fatal(err)
		}
		judged := *r.Snapshot().Files["r"]
		judged.Labels = map[string]string{"outcome": "succeeded"}
		step := func(*api.Snapshot, time.Time, func() string) ([]api.Change, time.Time) {
			return []api.Change{{File: &judged}, {Network: &api.Network{ID: "n", Name: "n"}}}, time.Time{}
		}
		now := func() time.Time {
			if r.Snapshot().Files["r"].Labels != nil {
				return time.Now().Add(time.Minute)
			}
			return time.Now()
		}
		loop := New(r, tracker, []reconcile.Step{step}, nil, nil, now, slog.New(slog.DiscardHandler))
		if _, err := loop.step(t.Context()); err != nil || r.Snapshot().Networks["n"] == nil {
			t.Errorf("the step has committed only the outcome: %v", err)
		}
	})
}
