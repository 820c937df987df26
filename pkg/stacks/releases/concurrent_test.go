package releases

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	replicated "github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// lead runs the only manager of a cluster, with a real log and the leader's loop.
func lead(t *testing.T) *feature.Manager {
	state, log := replicated.New(), slog.New(slog.DiscardHandler)
	raft := must(consensus.New(consensus.Config{
		ID: "n1", Dir: t.TempDir(), FSM: state, Log: log,
		Transport: consensus.NewStreamLayer(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("there is no other manager")
		}),
	}))
	m := &feature.Manager{
		Replica: &leader.Replica{Store: state, Raft: raft}, Tracker: leader.NewTracker(), Features: feature.List{New()},
		NewID: func() string { return api.NewID(rand.Reader) }, Now: time.Now,
	}
	var loop sync.WaitGroup
	t.Cleanup(func() { loop.Wait(); equal(t, "shutdown", nil, raft.Shutdown()) })
	equal(t, "bootstrap", nil, raft.Bootstrap())
	loop.Go(func() {
		_ = leader.New(m.Replica, m.Tracker, m.Features.Steps(), m.NewID, rand.Reader, m.Now, log).Run(t.Context())
	})
	for changed := m.Tracker.Changed(); !m.Leads(); changed = m.Tracker.Changed() {
		<-changed
	}
	must(m.Replica.Commit(t.Context(), []api.Change{{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}}))
	return m
}

// Concurrent edits of different services all succeed. Each is planned about once, and is a release with its author.
func TestConcurrentEdits(t *testing.T) {
	const writers, rounds = 32, 10
	m := lead(t)
	commit := func(ctx context.Context, edit change.Edit) error {
		_, err := feature.Commit(ctx, m, edit, func(*change.Plan) *api.Empty { return &api.Empty{} })
		return err
	}
	d := idleStack(writers)
	equal(t, "deploy", nil, commit(t.Context(), d))
	var wg sync.WaitGroup
	authors, plans := make(map[string]api.Author), make([]int, writers)
	for i, spec := range d.Services {
		authors[spec.Name] = api.Author{User: fmt.Sprint("user", i%3)}
		ctx := api.WithAuthor(t.Context(), authors[spec.Name])
		wg.Go(func() {
			for n := range rounds {
				update := change.Update{UpdateRequest: &api.UpdateRequest{Service: spec.Name, AddLabels: map[string]string{"n": fmt.Sprint(n)}}}
				equal(t, "update", nil, commit(ctx, change.Func(func(p *change.Plan) error { plans[i]++; return p.Apply(update) })))
			}
		})
	}
	wg.Wait()
	for i, n := range plans {
		if n > 2*rounds {
			t.Errorf("the %d edits of writer %d were planned %d times", rounds, i, n)
		}
	}
	snap := m.Replica.Snapshot()
	list := must(List(snap))
	equal(t, "releases, and the last number", []int{api.MaxReleases, 1 + writers*rounds}, []int{len(list), list[len(list)-1].Number})
	for _, r := range list[1:] {
		var by []api.Author
		for _, svc := range must(diff(snap, &api.ReleaseDiffRequest{Stack: "shop", To: r.Number})).Services {
			by = append(by, authors[svc.Name])
		}
		equal(t, "authors of the changed services", []api.Author{r.By}, by)
	}
}

// Edits that share an entry keep the limit of the history, also if a release begins and expires within the entry.
func TestManyEditsInOneEntry(t *testing.T) {
	c := newCluster(t)
	d := idleStack(api.MaxReleases + 5)
	c.do(d)
	var entry []api.Change
	for _, spec := range d.Services { // as the leader's queue does
		in := change.Input{Snapshot: c.snap().With(entry), Now: c.now, By: alice, NewID: c.newID, Checks: c.checks}
		entry = api.Merge(entry, must(change.Make(in, relabel(spec.Name, "a"))).Changes)
	}
	c.commit(entry...)
	h := historyIn(c.snap(), "shop")
	equal(t, "releases, and the last number", []int{api.MaxReleases, 1 + len(d.Services)}, []int{len(h), h.last().number()})
}
