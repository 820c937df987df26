package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/retry"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// behindPatience is how long the leader's state may be older than the change.
const behindPatience = 20 * time.Second

var (
	errConverged = errors.New("converged")
	errGone      = errors.New("the stack was removed while waiting for it")
	errRewound   = errors.New("the cluster no longer has this change, as after a restore of an earlier state: repeat the command")
)

// stackWatch decides from a stack's status whether a goal is reached, or cannot be reached.
type stackWatch struct {
	Goal
	show  func(*api.StackStatus)
	now   func() time.Time
	start time.Time
	// outage hears of each status, and of each end of the stream.
	outage retry.Outage

	last        *api.StackStatus
	unplaceable time.Time              // since when a task has no suitable node; zero: all have one
	behind      time.Time              // of the first status that was older than the change
	warned      map[string]api.Verdict // by service
	unawaited   []string               // the nodes that a warning has named
	blocked     []string               // the services for which a warning has named --no-deps
	after       aftermath
	stale       []string // reasons from before a repair, which are not shown during repairPatience
}

// run returns nil once the goal is reached, or an error that says why it cannot be reached. When
// the manager that sends the status is gone, another one continues.
func (w *stackWatch) run(ctx context.Context, client *rpc.Client) error {
	_, err := retry.Follower{Every: retry.Interval, Final: refusedForGood}.Run(ctx, func() (bool, error) {
		var verdict error
		err := rpc.Follow(ctx, client, api.CallWatchStack, &api.StackRequest{Stack: w.Stack}, func(status *api.StackStatus) error {
			w.outage.Note(nil)
			for i := range status.Services {
				s := &status.Services[i]
				s.Reason = humanize.Indented(s.Reason, "  ") // may contain a container's output
				if s.Update != nil {
					s.Update.Message = humanize.Indented(s.Update.Message, "  ")
				}
			}
			verdict = w.assess(status)
			return verdict
		})
		switch {
		case errors.Is(verdict, errConverged):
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

// assess returns nil to continue, errConverged at the goal, or why waiting longer is useless. The
// goal is an error here, because only an error ends the stream of statuses.
func (w *stackWatch) assess(status *api.StackStatus) error {
	if status.Index < w.Index {
		return w.awaitChange()
	}
	if len(w.Services) > 0 {
		status = narrowed(status, w.Services)
	}
	if w.Repaired {
		status = w.repaired(status)
	}
	status = w.withoutHeldUpdates(status)
	if !w.hasSubject(status) {
		return errGone
	}
	w.last = status
	w.show(status)
	if err := failedMigration(status); err != nil {
		return err
	}
	updating, err := w.updates(status)
	if err != nil {
		return err
	}
	monitored := slices.ContainsFunc(status.Services, func(s api.ServiceStatus) bool { return s.MonitorLeft > 0 })
	everywhere := status.Acked == nil || *status.Acked >= w.Index
	if w.converged(status) && everywhere && !updating && !monitored {
		return errConverged
	}
	return w.hopeless(status)
}

// narrowed returns a status with only the named services, the services that the cluster adds for them, and the steps of
// pre_start that their updates need. The status may have all services of the cluster.
func narrowed(status *api.StackStatus, names []string) *api.StackStatus {
	var updating []string
	needsAdded := false
	for _, s := range status.Services {
		if !slices.Contains(names, s.Name) {
			continue
		}
		needsAdded = needsAdded || !s.Unrouted
		if s.Update.Running() && !s.Update.IsRollback() {
			updating = append(updating, s.Name)
		}
	}
	only := *status
	only.Services = nil
	for _, s := range status.Services {
		isAwaitedStep := slices.ContainsFunc(updating, func(service string) bool { return api.IsStepName(s.Name, service) })
		if slices.Contains(names, s.Name) || (isAdded(s.Name) && needsAdded) || isAwaitedStep {
			only.Services = append(only.Services, s)
		}
	}
	return &only
}

// nodeWarnings names each node once that cannot apply its network plan, or that the leader has stopped waiting for.
func (w *stackWatch) nodeWarnings(status *api.StackStatus) (warnings []string) {
	for _, node := range api.SortedKeys(status.NetworkErrors) {
		if !slices.Contains(w.unawaited, node) {
			w.unawaited = append(w.unawaited, node)
			cause := humanize.Indented(status.NetworkErrors[node], "  ")
			warnings = append(warnings, "node "+node+" cannot apply its network plan, and starts no task ("+cause+"): `orch doctor` says what to do")
		}
	}
	for _, node := range status.Unawaited {
		if !slices.Contains(w.unawaited, node) {
			w.unawaited = append(w.unawaited, node)
			warnings = append(warnings, "node "+node+" does not confirm changes; if it still runs, it may send clients to tasks that have stopped: `orch doctor` says what to do")
		}
	}
	return warnings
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

// updates reports whether an update is running. It fails if one was paused or rolled back, or
// if another change has replaced this one. A rollback counts only if it began after the
// change: the state of an earlier rollback stays with the service.
func (w *stackWatch) updates(status *api.StackStatus) (running bool, err error) {
	for _, s := range status.Services {
		u := s.Update
		switch {
		case w.Changed[s.Name] && s.SpecVersion > w.Index && !u.IsRollback():
			return false, fmt.Errorf("%s: a later deploy or update has replaced this change", s.Name)
		case u.Paused() && u.Reason() == api.ReasonReverted && w.hasRollback(status): // its end says more
			running = true
		case u.Paused():
			return false, fmt.Errorf("%s: %s", s.Name, w.paused(s))
		case u.Running():
			running = running || !w.leavesCanary(s)
			if u.State == api.UpdateRunning {
				if w.Updated == nil {
					w.Updated = make(map[string]bool)
				}
				w.Updated[s.Name] = true
			}
		case w.isRolledBack(s) && (s.Converged || (s.Unplaceable && s.UpToDate == s.Running)):
			return false, fmt.Errorf("%s: the update was rolled back: %s\n(all tasks run the previous spec%s)", s.Name, u.Message, w.notRolledBack(status))
		}
	}
	return running, nil
}

// hasRollback reports whether a rollback that the status shows is the cause of a pause, and is about to fail the command.
func (w *stackWatch) hasRollback(status *api.StackStatus) bool {
	return slices.ContainsFunc(status.Services, func(s api.ServiceStatus) bool {
		return w.isRolledBack(s) && (s.Update.Running() || s.Converged)
	})
}

// isRolledBack reports whether the command's update of a service has turned into a rollback.
func (w *stackWatch) isRolledBack(s api.ServiceStatus) bool {
	u := s.Update
	if !u.IsRollback() || !w.Updated[s.Name] {
		return false
	}
	return s.SpecVersion > w.Index || (u.Undoes >= w.Index && u.Undoes != 0)
}

// notRolledBack names the other updated services of the goal, which keep their new specs.
func (w *stackWatch) notRolledBack(status *api.StackStatus) string {
	var others []string
	for _, s := range status.Services {
		if w.Updated[s.Name] && !s.Update.IsRollback() {
			others = append(others, s.Name)
		}
	}
	if len(others) == 0 {
		return ""
	}
	advice := ", see `orch service rollback`"
	if w.Stack != "" {
		advice += "; `orch stack rollback " + w.Stack + "` returns the whole stack"
	}
	return "; not rolled back with it: " + strings.Join(others, ", ") + advice
}

// paused says why an update is paused, and how to continue.
func (w *stackWatch) paused(s api.ServiceStatus) string {
	if s.Update.IsRollback() {
		return fmt.Sprintf("the rollback is paused: %s\n(%d of %d tasks run the previous spec; continue with `orch service resume %s`)",
			s.Update.Message, s.UpToDate, s.Desired, s.Name)
	}
	retries := ""
	if s.Failures > 0 && !s.GaveUp && s.Running < s.Desired {
		retries = "its restart policy keeps retrying the failed tasks; "
	}
	revert := ", or revert with `" + w.revert(s) + "`"
	if s.Update.NoWayBack {
		revert = " once the cause is gone"
	}
	return fmt.Sprintf("the update is paused: %s\n(%d of %d tasks run the new spec; %scontinue with `orch service resume %s`%s)",
		s.Update.Message, s.UpToDate, s.Desired, retries, s.Name, revert)
}

// revert returns the command that undoes a failed change. A deploy that has changed further services goes back as a whole.
func (w *stackWatch) revert(failed api.ServiceStatus) string {
	isOther := func(name string) bool { return name != failed.Name && w.Changed[name] }
	if w.Stack != "" && failed.SpecVersion == w.Index && slices.ContainsFunc(w.Services, isOther) {
		return "orch stack rollback " + w.Stack
	}
	return "orch service rollback " + failed.Name
}
