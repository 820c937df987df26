package converge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
)

// A command is judged by what happens after its change. Tasks that the change has brought fail it at once. Other
// trouble counts only when the change is done, and only if the trouble goes on: the change may be its repair.

const (
	// maxFailures is how many tasks of a spec may fail, with none running in their slots,
	// before a command stops waiting.
	maxFailures = 3
	// UnplaceablePatience is how long tasks may have no suitable node.
	UnplaceablePatience = 10 * time.Second
	// repairPatience is how long a service that has failed before the change may take to recover.
	repairPatience = time.Minute
	// blockedPatience gives the leader time to notice that tasks which run already have the new spec.
	blockedPatience = time.Second
)

// aftermath is the time since the command's own change has come to rest.
type aftermath struct {
	since    time.Time
	index    api.Index
	failures map[string]map[api.Index]bool // the tasks that were created and have failed since, by service
}

// hopeless returns an error if further waiting is useless.
func (w *stackWatch) hopeless(status *api.StackStatus) error {
	isUnderWay := slices.ContainsFunc(status.Services, w.isUnderWay)
	w.noteAftermath(status, isUnderWay)
	for _, s := range status.Services {
		switch {
		case s.Update.Running(): // the update's own rules decide
		case isUnderWay && !w.brought(s):
		case s.Kept:
			return fmt.Errorf("%s: %s\n(it is replaced as soon as a node is suitable)%s", s.Name, s.Reason, w.achieved(status))
		case s.HeldAtOne && w.Beside[s.Name] && !s.Restarting:
			return fmt.Errorf("%s: %s: its old version is a singleton, so further replicas start only when its update goes on\n(see `orch why %[1]s`)", s.Name, running(s))
		case s.GaveUp:
			return w.doesNotRun(status, "its restart policy allows no further attempt; `orch restart "+s.Name+"` tries again")
		case s.Failures >= maxFailures && (w.brought(s) || w.keepsFailing(s)):
			return w.doesNotRun(status, "the cluster keeps retrying; see `orch service ps "+s.Name+"`")
		}
	}
	switch {
	case !slices.ContainsFunc(status.Services, func(s api.ServiceStatus) bool { return s.Unplaceable }):
		w.unplaceable = time.Time{}
	case w.unplaceable.IsZero():
		w.unplaceable = w.now()
	case w.now().Sub(w.unplaceable) > UnplaceablePatience && !isUnderWay:
		return w.doesNotRun(status, "it starts as soon as a node is suitable")
	}
	return nil
}

// brought reports whether the command's change has given a service its present tasks.
func (w *stackWatch) brought(s api.ServiceStatus) bool {
	return !w.Repaired && s.SpecVersion >= w.Index
}

// isUnderWay reports whether a service is still being changed, and nothing holds that up.
func (w *stackWatch) isUnderWay(s api.ServiceStatus) bool {
	switch {
	case api.ReasonOf(s.Reason) == api.ReasonWaiting, s.Steady != nil:
		return false
	case s.Canary != nil && s.Canary.Serves && (!w.Changed[s.Name] || s.Canary.Wait == 0): // the command does not wait for the promotion
		return false
	case s.Unplaceable:
		return 0 < s.Passed && s.Passed < s.Desired
	case s.Update.Running():
		return !w.leavesCanary(s)
	}
	return w.brought(s) && !settled(s) && s.Failures == 0
}

func (w *stackWatch) noteAftermath(status *api.StackStatus, isUnderWay bool) {
	if w.after.failures == nil {
		w.after = aftermath{since: w.start, index: w.Index, failures: map[string]map[api.Index]bool{}}
	}
	if isUnderWay {
		w.after.since, w.after.index = w.now(), status.Index
		clear(w.after.failures)
		return
	}
	for _, s := range status.Services {
		if s.LastFailure <= w.after.index || w.Repaired { // a repair of data has no index
			continue
		}
		if w.after.failures[s.Name] == nil {
			w.after.failures[s.Name] = map[api.Index]bool{}
		}
		w.after.failures[s.Name][s.LastFailure] = true
	}
}

// keepsFailing reports whether a service has had its time to recover.
func (w *stackWatch) keepsFailing(s api.ServiceStatus) bool {
	return len(w.after.failures[s.Name]) >= maxFailures || w.now().Sub(w.after.since) > repairPatience
}

func (w *stackWatch) doesNotRun(status *api.StackStatus, outlook string) error {
	return fmt.Errorf("does not run:\n%s\n(%s)%s", troubles(status), outlook, w.achieved(status))
}

// achieved returns a further line of an error, with the services whose running replicas all have the change; "" if
// there are none. status may be nil.
func (w *stackWatch) achieved(status *api.StackStatus) string {
	if status == nil {
		return ""
	}
	var names []string
	for _, s := range status.Services {
		hasEnded := s.Update != nil && !s.Update.Running() && !s.Update.Paused()
		wasUndone := s.Update.IsRollback() && s.SpecVersion > w.Index
		isApplied := w.brought(s) && hasEnded && !wasUndone
		allAreNew := s.Running > 0 && s.UpToDate == s.Running && s.Failures == 0
		if isApplied && allAreNew {
			names = append(names, s.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "\nthe change has reached all running replicas of " + overview.Enumerate(names, "and")
}

// dependencyWarnings names --no-deps, once for each service that waits for a dependency which is down. A dependency
// that the command itself has changed is no reason: the service may need its new version.
func (w *stackWatch) dependencyWarnings(status *api.StackStatus) (warnings []string) {
	if w.now().Sub(w.start) < blockedPatience {
		return nil
	}
	isChanged := func(name string) bool { return w.Changed[name] }
	for _, s := range status.Services {
		if len(s.BlockedBy) == 0 || slices.Contains(w.blocked, s.Name) || slices.ContainsFunc(s.BlockedBy, isChanged) {
			continue
		}
		w.blocked = append(w.blocked, s.Name)
		advice := "`orch service update --no-deps " + s.Name + "` goes on without it"
		if s.AwaitsMigration {
			advice = "its migration or pre_start step must run first, and --no-deps does not pass that"
		}
		warnings = append(warnings, fmt.Sprintf("service %s waits for a dependency that is down (%s): %s", s.Name, strings.Join(s.BlockedBy, ", "), advice))
	}
	return warnings
}

// troubles lists the services that do not run, with the reasons.
func troubles(status *api.StackStatus) string {
	if status == nil {
		return "the managers sent no status"
	}
	var lines []string
	for _, s := range status.Services {
		switch {
		case s.Converged:
		case s.Reason == "":
			lines = append(lines, fmt.Sprintf("%s: %s", s.Name, state(s)))
		default:
			lines = append(lines, fmt.Sprintf("%s: %s: %s", s.Name, running(s), s.Reason))
		}
	}
	return strings.Join(lines, "\n")
}
