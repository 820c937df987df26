package leader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/oldstate"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
)

// Loop plans and commits the cluster's next changes while this manager leads.
type Loop struct {
	// Probe reports whether a node's kernel answers. Optional.
	Probe func(context.Context, *api.Node) bool

	replica *Replica
	tracker *Tracker
	planner reconcile.Planner
	newID   func() string
	rand    io.Reader // for keys
	now     func() time.Time
	clock   clock
	log     *slog.Logger
}

// New returns the loop of a manager. steps are the planners of the features.
func New(replica *Replica, tracker *Tracker, steps []reconcile.Step, newID func() string, rand io.Reader, now func() time.Time, log *slog.Logger) *Loop {
	return &Loop{replica: replica, tracker: tracker, planner: reconcile.Planner{Steps: steps}, newID: newID, rand: rand, now: now, clock: newClock(now), log: log}
}

// Run leads in each term that this manager wins, until ctx ends.
func (l *Loop) Run(ctx context.Context) error {
	var term uint64
	elected := func() bool {
		term = l.replica.Raft.Leads()
		return term != 0
	}
	for ctx.Err() == nil && wait.Until(ctx, l.replica.Raft.Changed, elected) {
		l.lead(ctx, term)
	}
	return nil
}

// retryDelay follows a failed step, so that a leader without a quorum does not spin.
const retryDelay = 200 * time.Millisecond

// lead leads until the term ends.
func (l *Loop) lead(ctx context.Context, term uint64) {
	ctx, stop := l.replica.during(ctx, term)
	defer stop()
	if err := l.begin(ctx); err != nil {
		l.log.Warn("cannot begin to lead", "err", err)
		wait.Sleep(ctx, retryDelay)
		return
	}
	l.log.Info("leading the cluster")
	l.tracker.Lead(term, l.replica.Snapshot().Nodes, l.now())
	defer l.tracker.Resign()
	var probing sync.WaitGroup
	defer probing.Wait()
	if l.Probe != nil {
		probing.Go(func() { l.probeSilent(ctx) })
	}
	defer func() { l.planner = reconcile.Planner{Steps: l.planner.Steps} }() // releases the snapshot that it remembers
	for ctx.Err() == nil {
		changed, reported := l.replica.Changed(), l.tracker.Changed()
		wake, err := l.step(ctx)
		switch {
		case err == nil:
		case errors.Is(err, store.ErrConflict): // a newer state exists: plan again
			l.log.Debug("plan again", "err", err)
			wake = l.now().Add(retryDelay)
		default:
			if !errors.Is(err, consensus.ErrNotLeader) {
				l.log.Warn("cannot reconcile", "err", err)
			}
			wake = l.now().Add(retryDelay)
			changed, reported = nil, nil
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-reported:
		case <-time.After(wake.Sub(l.now())):
		}
	}
}

// begin waits until this manager has applied all entries of previous leaders, then corrects the
// state's times to its own clock, and migrates the state.
func (l *Loop) begin(ctx context.Context) error {
	if err := l.replica.Raft.Barrier(ctx); err != nil {
		return err
	}
	l.clock.look() // discards jumps from the time as a follower
	l.clock.ahead = 0
	l.clock.jump(l.replica.Raft.ClockAhead())
	now, err := l.followClock(ctx)
	if err != nil {
		return err
	}
	return l.migrate(ctx, now)
}

// migrate converts the state of an earlier release. During a recovery, PlanAlone does that.
func (l *Loop) migrate(ctx context.Context, now time.Time) error {
	snap := l.replica.Snapshot()
	if l.replica.awaitsRecovery(snap) {
		return nil
	}
	for rest := oldstate.Plan(snap, now); len(rest) > 0; {
		entry, n, err := store.EncodeUpTo(rest, entrySize)
		if err != nil {
			return err
		}
		if _, err := l.replica.CommitEntry(ctx, entry); err != nil {
			return fmt.Errorf("migrate the state: %w", err)
		}
		rest = rest[n:]
	}
	return nil
}

// step makes a plan and commits it in one or more entries. It stops committing after as long as
// planning took, or minCommit if that is longer. It returns the time of the next plan, unless the
// state changes earlier.
func (l *Loop) step(ctx context.Context) (time.Time, error) {
	now, err := l.followClock(ctx)
	if err != nil {
		return time.Time{}, fmt.Errorf("follow the clock: %w", err)
	}
	snap := l.replica.Snapshot()
	if snap.Cluster == nil {
		return now.Add(time.Second), nil // not bootstrapped yet
	}
	if l.replica.awaitsRecovery(snap) {
		return now.Add(time.Second), nil
	}
	plan := l.plan(snap, now)
	for _, p := range plan.Problems {
		l.log.Warn("cannot allocate", "problem", p)
	}
	allowed := max(minCommit, l.now().Sub(now))
	if plan.Changes, err = l.commitOutcomes(ctx, snap, plan.Changes); err != nil {
		return time.Time{}, fmt.Errorf("commit the outcomes of releases: %w", err)
	}
	until := l.now().Add(allowed) // the wait in the queue does not count
	for rest := plan.Changes; len(rest) > 0 && !l.now().After(until); {
		entry, n, err := store.EncodeUpTo(rest, entrySize)
		if err != nil {
			return time.Time{}, err
		}
		l.replica.planning.RLock() // a user's plan that has had too many conflicts goes first
		_, err = l.replica.CommitEntry(ctx, entry)
		l.replica.planning.RUnlock()
		if err != nil {
			return time.Time{}, fmt.Errorf("commit %d changes: %w", n, err)
		}
		for _, c := range rest[:n] {
			l.log.Debug("changed", "object", c.Ref(), "delete", c.Delete)
		}
		rest = rest[n:]
	}
	if len(plan.Changes) == 0 {
		wait.Sleep(ctx, planRest)
	}
	wake := l.tracker.NextExpiry(snap, now)
	for _, w := range []time.Time{orchestrator.NextWake(snap, now), plan.Wake} {
		if !w.IsZero() && w.Before(wake) {
			wake = w
		}
	}
	for _, deadline := range append(reconcile.RotationDeadlines(snap.Cluster), snap.Cluster.GossipStepUntil) {
		if deadline.After(now) && deadline.Before(wake) {
			wake = deadline
		}
	}
	return wake, nil
}

// commitOutcomes commits the changes of existing releases in turn with the users' edits, and returns the other
// changes. It drops the change of a release that an edit has closed since snap. So edits and the loop do not fail
// each other.
func (l *Loop) commitOutcomes(ctx context.Context, snap *api.Snapshot, changes []api.Change) (others []api.Change, err error) {
	var outcomes []api.Change
	others = slices.DeleteFunc(changes, func(c api.Change) bool {
		is := snap.ChangesHistory(c) && !c.Delete && c.Expected() != 0
		if is {
			outcomes = append(outcomes, c)
		}
		return is
	})
	if len(outcomes) > 0 {
		_, err = l.replica.CommitInTurn(ctx, func(current *api.Snapshot) ([]api.Change, []*store.Receipt, error) {
			return slices.DeleteFunc(slices.Clone(outcomes), func(c api.Change) bool { return current.Files[c.File.ID] != snap.Files[c.File.ID] }), nil, nil
		})
	}
	return others, err
}

const (
	// entrySize limits a planned entry, in bytes. Disks and networks must handle an entry well
	// within the heartbeat interval.
	entrySize = 1 << 20
	// minCommit is the minimum time for committing a plan of several entries. What remains is
	// planned again. Planning takes longer the larger the state is, so a plan for each entry would
	// be slow.
	minCommit = time.Second
	// planRest follows an empty plan. It lets the leader handle a burst of unrelated changes with
	// one plan.
	planRest = 10 * time.Millisecond
)

func (l *Loop) plan(snap *api.Snapshot, now time.Time) reconcile.Planned {
	leases := l.tracker.Leases(snap, now)
	acked := l.tracker.Acked(snap.With(leases), now)
	planned := l.planner.Plan(orchestrator.Input{
		Snapshot:      snap.With(leases),
		Now:           now,
		Acked:         acked,
		AllHeard:      l.tracker.AllHeard(),
		SilentDaemons: l.tracker.SilentDaemons(snap.With(leases), now),
		Fenced: func(id api.NodeID) bool {
			return l.tracker.Fenced(id, snap.Cluster.FenceWait(), now)
		},
		NewID: func() api.TaskID { return api.TaskID(l.newID()) },
	})
	planned.Changes = api.Merge(leases, planned.Changes)
	planned.Changes = api.Merge(planned.Changes, l.tracker.EndLongLease(snap.With(planned.Changes), now))
	planned.Changes = api.Merge(planned.Changes, planGossipKey(snap.With(planned.Changes), now, l.rand))
	planned.Changes = api.Merge(planned.Changes, network.PlanPairs(snap.With(planned.Changes)))
	planned.Changes = api.Merge(planned.Changes, planTunnelKeys(snap.With(planned.Changes), acked, now))
	return planned
}
