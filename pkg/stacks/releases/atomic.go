package releases

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// When an atomic release fails, the leader returns its stack to the last good release. The return is a stack's rollback,
// and a release itself. All that it needs is in the state, so the next leader does it if this one ends.

// retryPause follows a return that could not be stored.
const retryPause = time.Second

// returnFailed is the leader's loop. A return is no part of the leader's step, because it must be one Raft entry, and
// must pass the checks of all features.
func returnFailed(ctx context.Context, m *feature.Manager) {
	isDue := func(snap *api.Snapshot) (bool, error) { return len(undecided(snap)) > 0, nil }
	for ctx.Err() == nil && m.Replica.Await(ctx, isDue) == nil {
		if err := m.CommitOwn(ctx, planReturn); err != nil && ctx.Err() == nil {
			m.Log.Warn("cannot store the return from a failed release", "err", err)
			wait.Sleep(ctx, retryPause)
		}
	}
}

// undecided returns the failed atomic releases that have neither a return nor a reason to stay, sorted by name.
func undecided(snap *api.Snapshot) (due []stored) {
	for _, f := range snap.Files {
		s := stored{f}
		if isRelease(f) && s.mayBeReturned() && !s.isReturned(snap) {
			due = append(due, s)
		}
	}
	slices.SortFunc(due, func(a, b stored) int { return strings.Compare(a.Name, b.Name) })
	return due
}

func (s stored) mayBeReturned() bool { return s.isAtomic() && s.hasFailed() && s.notReturned() == "" }

// isReturned reports whether the next release is the return from this one.
func (s stored) isReturned(snap *api.Snapshot) bool {
	next := snap.Files[idOf(s.stack(), s.number()+1)]
	return next != nil && stored{next}.returnsFrom() == s.number()
}

// planReturn returns the changes that undo one failed release, or that record why it stays. Lapses do not stop a return,
// and are announced.
func planReturn(in change.Input) []api.Change {
	due := undecided(in.Snapshot)
	if len(due) == 0 {
		return nil
	}
	plan, err := due[0].makeReturn(in)
	if err != nil {
		why := shortened("there is no automatic return: " + err.Error())
		left := due[0].labelled(labelNotReturned, why)
		_, isOutage := errors.AsType[outageError](err)
		setFlag(left.Labels, labelOutage, isOutage)
		return []api.Change{{File: left.File}}
	}
	return plan.Changes
}

func (s stored) makeReturn(in change.Input) (*change.Plan, error) {
	stack := s.stack()
	h := historyIn(in.Snapshot, stack)
	target := h.lastGood()
	switch {
	case h.last().number() != s.number():
		return nil, fmt.Errorf("release %d has changed the stack since", h.last().number())
	case len(h) == 1:
		return nil, errors.New("this is the stack's first release")
	case target == 0:
		return nil, errors.New("no earlier release has succeeded")
	}
	view := viewOf(in.Snapshot, in.Now)
	report := progress.Of(view, s.change(view))
	if why := s.blamesOutage(view, &report); why != "" {
		return nil, outageError(why)
	}
	plan, err := s.returnTo(in, target)
	if err != nil {
		return nil, fmt.Errorf("%w; when that is fixed, run `orch stack rollback --to %d %s`", err, target, shell.Word(stack))
	}
	return plan, nil
}

func (s stored) returnTo(in change.Input, target int) (*change.Plan, error) {
	back, err := planRollback(in.Snapshot, &api.RollBackStackRequest{Stack: s.stack(), To: target})
	if err != nil {
		return nil, err
	}
	back.ReturnsFrom = s.number()
	back.keepConfinement()
	return change.Make(in, back.Deploy)
}

// lastGood returns the number of the last good release that was not undone; 0 if there is none. Unlike
// the default of a user's rollback, it may have today's content: the failed release may only have tried that again.
func (h history) lastGood() int {
	undone := h.undone()
	for _, s := range slices.Backward(h) {
		if s.isGood() && !undone[s.number()] {
			return s.number()
		}
	}
	return 0
}

// describeReturn completes the release that a return makes.
func describeReturn(p *change.Plan, d change.Deploy, r *api.Release) {
	r.ReturnsFrom = d.ReturnsFrom
	r.Stays = begunSteps(p.Before(), d)
	r.Message = shortened(fmt.Sprintf("automatic, because release %d has failed%s", d.ReturnsFrom, staying(r.Stays)))
}

// staying returns the end of a sentence about a return, which names the steps whose work it does not undo.
func staying(steps []string) string {
	if len(steps) == 0 {
		return ""
	}
	return "; the effect of " + strings.Join(steps, ", ") + " stays"
}

// adoptUnfinished makes the last release atomic, if an atomic deploy asks for just that release again before it has
// succeeded. A rollback stays as it is: there is no return from a return.
func adoptUnfinished(p *change.Plan, d change.Deploy) {
	h := historyIn(p.Before(), d.Stack)
	if len(h) == 0 || !h.isOpen(h.last()) {
		return
	}
	last := h.last()
	if r, err := last.read(nil); err != nil || r.RollbackTo != 0 {
		return
	}
	if last.isAtomic() && last.notReturned() == "" {
		return
	}
	if last.hasFailed() { // it may be recovering, or the obstacle to its return may be gone
		last, _ = last.with(verdict{outcome: api.ReleaseRunning}).judged(viewOf(p.Before(), p.Now()))
	}
	p.Add(api.Change{File: last.labelled(api.LabelAtomic, "true").File})
}
