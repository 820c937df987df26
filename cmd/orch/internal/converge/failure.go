package converge

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// failure puts an outcome into words that has not reached its goal.
func (g Goal) failure(status *api.StackStatus) string {
	o := status.Outcome
	var lines []string
	for _, part := range o.Decisive() {
		if text := g.wordsFor(part, status); text != "" && !slices.Contains(lines, text) {
			lines = append(lines, text)
		}
	}
	if len(lines) == 0 {
		lines = append(lines, doesNotRun(status, "it starts as soon as its dependencies run"))
	}
	if o.Note != "" {
		lines = append(lines, o.Note)
	}
	return strings.Join(lines, "\n") + achieved(status)
}

// wordsFor says what has become of one service, and what to do. It returns "" for a service that only waits for another.
func (g Goal) wordsFor(part api.OutcomePart, status *api.StackStatus) string {
	name, why, s := part.Service, indented(part.Why), statusOf(status, part.Service)
	switch part.Cause {
	case api.CauseDependency:
		return ""
	case api.CausePaused:
		if s.Update == nil { // a deployer gets no status of a service that has just been removed
			return name + ": " + why
		}
		return name + ": " + g.paused(s)
	case api.CauseUndone:
		return fmt.Sprintf("%s: the update was rolled back: %s\n(%s%s)", name, why, afterRollback(s), g.notRolledBack(status))
	case api.CauseReturned:
		return fmt.Sprintf("the release was rolled back: %s: %s%s", name, why, afterReturn(status))
	case api.CauseMigration:
		return fmt.Sprintf("%s failed: %s\n(%s)", name, why, afterMigration(part, status))
	case api.CauseGaveUp:
		return doesNotRun(status, "its restart policy allows no further attempt; `orch restart "+shell.Word(name)+"` tries again")
	case api.CauseCrashes:
		return doesNotRun(status, "the cluster keeps retrying; see `orch service ps "+shell.Word(firstWith(api.CauseCrashes, status))+"`")
	case api.CauseNoNode:
		return doesNotRun(status, "it starts as soon as a node is suitable")
	case api.CauseKept:
		return fmt.Sprintf("%s: %s\n(it is replaced as soon as a node is suitable)", name, why)
	case api.CauseSingleton:
		return fmt.Sprintf("%s: %s: %s\n(see `orch why %[1]s`)", shell.Word(name), running(*s), why)
	case api.CauseOverdue:
		return fmt.Sprintf("%s: %s\n(the cluster keeps waiting; see `orch why %[1]s`)", shell.Word(name), why)
	case api.CauseUseless:
		return fmt.Sprintf("%s: %s\n(%s)", name, why, part.Do)
	default:
		return name + ": " + why
	}
}

// indented sets the further lines of a text apart, which may be a container's output.
func indented(text string) string { return humanize.Indented(text, "  ") }

// statusOf returns a service's status, or one with only its name.
func statusOf(status *api.StackStatus, service string) *api.ServiceStatus {
	if at := slices.IndexFunc(status.Services, func(s api.ServiceStatus) bool { return s.Name == service }); at >= 0 {
		return &status.Services[at]
	}
	return &api.ServiceStatus{Name: service}
}

func firstWith(cause api.Cause, status *api.StackStatus) string {
	parts := status.Outcome.Parts
	return parts[slices.IndexFunc(parts, func(p api.OutcomePart) bool { return p.Cause == cause })].Service
}

func doesNotRun(status *api.StackStatus, outlook string) string {
	return fmt.Sprintf("does not run:\n%s\n(%s)", troubles(status), outlook)
}

// troubles lists the services that do not run, with the reasons. status may be nil.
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
			lines = append(lines, fmt.Sprintf("%s: %s: %s", s.Name, running(s), indented(s.Reason)))
		}
	}
	return strings.Join(lines, "\n")
}

// paused says why an update is paused, and how to continue.
func (g Goal) paused(s *api.ServiceStatus) string {
	why := indented(s.Update.Message)
	if s.Update.IsRollback() {
		return fmt.Sprintf("the rollback is paused: %s\n(%d of %d tasks run the previous spec; continue with `orch service resume %s`)",
			why, s.UpToDate, s.Desired, shell.Word(s.Name))
	}
	retries := ""
	if s.Failures > 0 && !s.GaveUp && s.Running < s.Desired {
		retries = "its restart policy keeps retrying the failed tasks; "
	}
	revert := ", or revert with `" + g.revert(s) + "`"
	if s.Update.NoWayBack {
		revert = " once the cause is gone"
	}
	return fmt.Sprintf("the update is paused: %s\n(%d of %d tasks run the new spec; %scontinue with `orch service resume %s`%s)",
		why, s.UpToDate, s.Desired, retries, shell.Word(s.Name), revert)
}

// revert returns the command that undoes a failed change. A deploy that has changed further services goes back as a whole.
func (g Goal) revert(failed *api.ServiceStatus) string {
	if failed.SpecVersion == g.Index && g.hasChangedOthers(failed.Name) {
		return "orch stack rollback " + shell.Word(g.Stack)
	}
	return "orch service rollback " + shell.Word(failed.Name)
}

// afterRollback says how a service stands whose update was rolled back.
func afterRollback(s *api.ServiceStatus) string {
	if s.UpToDate < s.Running || s.Failures > 0 {
		return fmt.Sprintf("%d of %d tasks run the previous spec; see `orch why %s`", s.UpToDate, s.Desired, shell.Word(s.Name))
	}
	return "all tasks run the previous spec"
}

// notRolledBack names the other updated services of the goal, which keep their new specs.
func (g Goal) notRolledBack(status *api.StackStatus) string {
	var others []string
	for _, s := range status.Services {
		isUpdated := g.hasChanged(s.Name) && s.SpecVersion == g.Index
		if isUpdated && !s.Update.IsRollback() {
			others = append(others, s.Name)
		}
	}
	if len(others) == 0 {
		return ""
	}
	advice := ", see `orch service rollback`"
	if g.Deploy {
		advice += "; `orch stack rollback " + shell.Word(g.Stack) + "` returns the whole stack"
	}
	return "; not rolled back with it: " + strings.Join(others, ", ") + advice
}

// afterReturn returns further lines about the services that do not run after the return of their stack.
func afterReturn(status *api.StackStatus) (lines string) {
	for _, part := range status.Outcome.Troubled {
		lines += fmt.Sprintf("\nafter the rollback, %s: %s: %s", part.Service, running(*statusOf(status, part.Service)), indented(part.Why))
	}
	return lines
}

// afterMigration says what becomes of a failed migration, and of the services that wait for it.
func afterMigration(part api.OutcomePart, status *api.StackStatus) string {
	advice := fmt.Sprintf("%s is not repeated: to run it again, deploy again or use `orch restart %[1]s`", shell.Word(part.Service))
	for _, s := range status.Services {
		switch {
		case s.Converged || !slices.Contains(part.Awaiting, s.Name):
		case !s.Update.Running() && !s.Update.Paused():
			advice += "\n" + s.Name + " waits for it"
		case s.Update.IsRollback():
			advice += fmt.Sprintf("\n%s does not wait for it, and its rollback goes on: see `orch service ps %[1]s`", shell.Word(s.Name))
		default:
			advice += fmt.Sprintf("\n%s waits for it and keeps its old version; `orch service rollback %[1]s` ends that update", shell.Word(s.Name))
		}
	}
	return advice
}

// achieved returns the last lines of an error: which services run which release, or else which have the change.
// status may be nil.
func achieved(status *api.StackStatus) string {
	switch {
	case status == nil:
		return ""
	case len(status.Outcome.Releases) > 0:
		return releasesInUse(status.Outcome.Releases)
	case len(status.Outcome.Reached) > 0:
		return "\nthe change has reached all running replicas of " + overview.Enumerate(status.Outcome.Reached, "and")
	}
	return ""
}

// releasesInUse returns a line for each release that still runs, the newest first.
func releasesInUse(uses []api.ReleaseUse) (lines string) {
	services := make(map[int][]string)
	for _, use := range uses {
		name := use.Service
		if use.Tasks > 0 {
			name += " (" + overview.Counted(use.Tasks, "task") + ")"
		}
		services[use.Release] = append(services[use.Release], name)
	}
	for _, number := range slices.Backward(api.SortedKeys(services)) {
		release := fmt.Sprint("release ", number)
		if number == 0 {
			release = "a version that is not in the history"
		}
		lines += fmt.Sprintf("\n%s runs in %s", release, overview.Enumerate(services[number], "and"))
	}
	return lines
}
