package converge

import (
	"context"
	"errors"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/retry"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// behindPatience is how long the leader's state may be older than the change.
const behindPatience = 20 * time.Second

var (
	errReached = errors.New("the goal is reached")
	errRewound = errors.New("the cluster no longer has this change, as after a restore of an earlier state: repeat the command")
)

// stackWatch follows the leader's verdict on a goal.
type stackWatch struct {
	Goal
	show func(*api.StackStatus)
	now  func() time.Time
	// outage hears of each status, and of each end of the stream.
	outage retry.Outage

	last   *api.StackStatus
	behind time.Time       // of the first status that was older than the change
	warned map[string]bool // by the subject of a warning
	judge06
}

// run returns nil once the goal is reached, or an error that says why it cannot be reached. When
// the manager that sends the status is gone, another one continues.
func (w *stackWatch) run(ctx context.Context, client *rpc.Client) error {
	_, err := retry.Follower{Every: retry.Interval, Final: refusedForGood}.Run(ctx, func() (bool, error) {
		var verdict error
		err := rpc.Follow(ctx, client, api.CallWatchStack, &api.StackRequest{Stack: w.Stack, Goal: &w.Goal.Goal}, func(status *api.StackStatus) error {
			w.outage.Note(nil)
			verdict = w.assess(status)
			return verdict
		})
		switch {
		case errors.Is(verdict, errReached):
			return true, nil
		case verdict != nil:
			return true, verdict
		case ctx.Err() == nil && !refusedForGood(err):
			w.outage.Note(err)
		}
		return false, err
	})
	return err
}

// refusedForGood reports whether the request is invalid, or the caller has no access. A manager that may not
// forward calls yet denies them too, but not for good.
func refusedForGood(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && (e.Code == api.CodeInvalid || e.Code == api.CodeDenied && !e.NotDone)
}

// assess returns nil to continue, errReached at the goal, or why waiting longer is useless. The
// goal is an error here, because only an error ends the stream of statuses.
func (w *stackWatch) assess(status *api.StackStatus) error {
	if status.Index < w.Index {
		return w.awaitChange()
	}
	if status.Outcome == nil {
		w.addOutcome(status)
	}
	w.last = status
	w.show(status)
	switch o := status.Outcome; {
	case o.Phase == api.PhaseUnderWay || o.Busy:
		return nil
	case o.Phase.Reached():
		return errReached
	}
	return errors.New(w.failure(status))
}

// awaitChange is assess for a status that is older than the change. A new leader catches up within moments.
func (w *stackWatch) awaitChange() error {
	if w.behind.IsZero() {
		w.behind = w.now()
	}
	if w.now().Sub(w.behind) > behindPatience {
		return errRewound
	}
	return nil
}
