package leader

import (
	"context"
	"errors"
	"fmt"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/capacity"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// Replica is this manager's copy of the cluster's state. Changes to it go through Raft.
type Replica struct {
	*store.Store
	Raft Raft
	// Epoch returns the epoch of this manager's Raft group. Optional.
	Epoch func() uint64

	planning wait.Mutex // shared by plans; exclusive for one that had too many conflicts
	queue    queue      // see CommitInTurn
	logged   logged     // see LastKnown
}

// Leads reports whether this manager leads and has applied all entries of previous leaders. Raft
// alone does not say that: it may have lost a term and won another before the tracker knows.
func (r *Replica) Leads(t *Tracker) bool {
	term := r.Raft.Leads()
	return term != 0 && t.Leads(term)
}

// Await calls done with each new state, until it returns true or an error. If ctx ends first, the error is its cause.
func (r *Replica) Await(ctx context.Context, done func(*api.Snapshot) (bool, error)) (err error) {
	ended := func() (ok bool) {
		ok, err = done(r.Snapshot())
		return ok || err != nil
	}
	if !wait.Until(ctx, r.Changed, ended) {
		return context.Cause(ctx)
	}
	return err
}

// WhileLeading calls run in each term in which this manager leads, until ctx ends. The context of run ends
// with the term, and run has to return then.
func (r *Replica) WhileLeading(ctx context.Context, t *Tracker, run func(context.Context)) error {
	for ctx.Err() == nil {
		changed, tracked := r.Raft.Changed(), t.Changed()
		if term := r.Raft.Leads(); term != 0 && t.Leads(term) {
			leading, stop := r.during(ctx, term)
			run(leading)
			stop()
			continue
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-tracked:
		}
	}
	return nil
}

// during returns a context that ends with this manager's term. The caller has to call stop.
func (r *Replica) during(ctx context.Context, term uint64) (leading context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		wait.Until(ctx, r.Raft.Changed, func() bool { return r.Raft.Leads() != term })
	}()
	return ctx, cancel
}

// Commit proposes changes as one entry. It returns the entry's index once this manager has applied
// it, or store.ErrConflict if a change is based on an old version of its object. The entry names the context's author.
// Commit, CommitPlan, CommitCall and CommitInTurn refuse the changes that checkRules refuses.
func (r *Replica) Commit(ctx context.Context, changes []api.Change) (api.Index, error) {
	snap := r.Snapshot()
	if r.awaitsRecovery(snap) {
		return 0, errRecovering
	}
	if err := checkRules(snap, changes, volume.ConsentOf(ctx)); err != nil {
		return 0, err
	}
	return r.commit(ctx, changes, nil)
}

// checkRules refuses changes that break the rules of volumes, that need a missing list, that older nodes would
// drop, or that the nodes' data planes have no room for.
func checkRules(snap *api.Snapshot, changes []api.Change, consent volume.Consent) error {
	if added := api.AdditionsStoredBy(changes); len(added) > 0 {
		if err := snap.Protocol().Allows(added); err != nil {
			return err
		}
	}
	if err := volume.Check(snap, changes, consent); err != nil {
		return err
	}
	if err := network.CheckLists(snap, changes); err != nil {
		return err
	}
	return capacity.Check(snap, changes)
}

func (r *Replica) commit(ctx context.Context, changes []api.Change, receipts []*store.Receipt) (api.Index, error) {
	data, err := store.EncodeBy(api.AuthorOf(ctx), receipts, changes)
	if err != nil {
		return 0, fmt.Errorf("encode %d changes: %w", len(changes), err)
	}
	return r.CommitEntry(ctx, data)
}

// CommitEntry is Commit for encoded changes that nothing may refuse: the nodes' reports, and the leader's own steps.
func (r *Replica) CommitEntry(ctx context.Context, data []byte) (api.Index, error) {
	if len(data) > consensus.MaxEntry {
		return 0, api.Errorf(api.CodeInvalid, "this changes too much at once: %d bytes, at most %d are possible; "+
			"deploy the stack in parts, each from a file with some of its services. "+
			"The secrets and configs that a service begins to use count too, so add large ones in several steps", len(data), consensus.MaxEntry)
	}
	index, _, err := r.Raft.Propose(ctx, data)
	return index, r.explain(err)
}

// Confirm commits an empty entry, which proves that this manager leads and has a quorum. Without
// either, the error has api.CodeUnavailable.
func (r *Replica) Confirm(ctx context.Context) error {
	return r.explain(r.Raft.Barrier(ctx))
}

// AddToGroup adds an admitted node to the Raft group, without a vote. The node's Raft must answer.
// An api.CodeUnavailable error leaves open whether the node was added.
func (r *Replica) AddToGroup(ctx context.Context, node *api.Node) error {
	err := r.explain(r.Raft.AddToGroup(ctx, node.ID, node.APIAddr()))
	if err != nil && api.CodeOf(err) != api.CodeUnavailable {
		return fmt.Errorf("%w: %w", errUnreachable, err)
	}
	return err
}

// explain adds an explanation for users to an error of Raft.
func (r *Replica) explain(err error) error {
	switch {
	case errors.Is(err, consensus.ErrNotLeader):
		return fmt.Errorf("%w: %w", errLeaderChanged, err)
	case errors.Is(err, consensus.ErrNoQuorum), errors.Is(err, consensus.ErrOutcomeUnknown):
		if why := r.WhyNothingIsStored(); why != "" {
			return fmt.Errorf("%w: %w", api.Unsettled("%s. The change may still be made when they can: check later whether it was made", why), err)
		}
		return fmt.Errorf("%w: %w", errUncertain, err)
	}
	return err
}

var (
	errLeaderChanged = api.NotDone("the leader has just changed, nothing was done: try again")
	errUnreachable   = api.Errorf(api.CodeInvalid, "the managers cannot reach the node at its address")
	errUncertain     = api.Unsettled("too few managers answered: check later whether the change was made")
)

// Attempts to commit a plan. The first ones run beside other plans, the rest alone.
const (
	planAttempts   = 10
	sharedAttempts = 3
)

// CommitPlan commits the changes that plan returns for the current state. After a conflict with
// another change it calls plan again. Without changes, CommitPlan returns the state's index.
func (r *Replica) CommitPlan(ctx context.Context, plan func(*api.Snapshot) ([]api.Change, error)) (api.Index, error) {
	return r.CommitCall(ctx, func(snap *api.Snapshot) ([]api.Change, []*store.Receipt, error) {
		changes, err := plan(snap)
		return changes, nil, err
	})
}

// CallPlan returns changes and the receipts to store with them. The receipts may be all there is to store.
type CallPlan func(*api.Snapshot) ([]api.Change, []*store.Receipt, error)

// CommitCall is CommitPlan for a plan with receipts.
func (r *Replica) CommitCall(ctx context.Context, plan CallPlan) (api.Index, error) {
	return r.commitChecked(ctx, plan.checked(volume.ConsentOf(ctx)))
}

// checked returns a plan that also passes checkRules.
func (plan CallPlan) checked(consent volume.Consent) CallPlan {
	return func(snap *api.Snapshot) ([]api.Change, []*store.Receipt, error) {
		changes, receipts, err := plan(snap)
		if err == nil {
			err = checkRules(snap, changes, consent)
		}
		return changes, receipts, err
	}
}

func (r *Replica) commitChecked(ctx context.Context, plan CallPlan) (api.Index, error) {
	for attempt := 1; ; attempt++ {
		index, err := r.tryPlan(ctx, plan, attempt > sharedAttempts)
		if !errors.Is(err, store.ErrConflict) || attempt == planAttempts {
			return index, err
		}
	}
}

func (r *Replica) tryPlan(ctx context.Context, plan CallPlan, alone bool) (api.Index, error) {
	lock, unlock := r.planning.RLock, r.planning.RUnlock
	if alone {
		lock, unlock = r.planning.Lock, r.planning.Unlock
	}
	lock()
	defer unlock() // also if plan panics: the server survives that
	snap := r.Snapshot()
	changes, receipts, err := plan(snap)
	if r.awaitsRecovery(snap) && r.awaitsRecovery(snap.With(changes)) {
		return 0, errRecovering
	}
	if err != nil || len(changes) == 0 && len(receipts) == 0 {
		return snap.Index, err
	}
	return r.commit(ctx, changes, receipts)
}
