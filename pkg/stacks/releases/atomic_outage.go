package releases

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// An outage can pause an update. That is no fault of the release, which may be the fix, so it causes no return.

// outageError says why a release that may only have met an outage is not returned.
type outageError string

func (e outageError) Error() string { return string(e) }

// outgrowsOutage reports whether a release that was left for an outage has failed in another way since.
func (s stored) outgrowsOutage(v *progress.View, report *progress.Report) bool {
	wasLeft := s.notReturned() != "" && s.Labels[labelOutage] != ""
	return wasLeft && report.Phase == api.PhaseFailed && s.blamesOutage(v, report) == ""
}

// blamesOutage says why the release is not returned, if an outage may explain each of its failures. Otherwise it returns "".
func (s stored) blamesOutage(v *progress.View, report *progress.Report) (why string) {
	for _, part := range report.Decisive() {
		if part.Cause != api.CausePaused {
			return ""
		}
		if why = s.outageBehind(v, v.Service(part.Service)); why == "" {
			return ""
		}
	}
	return why
}

// outageBehind says how an outage may have paused a service's update; "" if it cannot have.
func (s stored) outageBehind(v *progress.View, svc *api.Service) string {
	// No old task could have shared these errors. Only an explicit fail_on_errors lets them undo a release.
	if svc.PausedByErrors() && svc.Update.Verdict.Unpaired && !svc.Spec.FailOnErrors {
		return fmt.Sprintf("an outage may be why %s fails its clients; if the release is the cause, run `orch stack rollback %s`", svc.Spec.Name, shell.Word(s.stack()))
	}
	if orchestrator.Begun(svc, v.Tasks(svc)) {
		return ""
	}
	if dependency := s.absentDependency(v, svc, map[string]bool{}); dependency != "" {
		return fmt.Sprintf("the release only waits for %s, which is down; deploy it again when that service runs", dependency)
	}
	return ""
}

// absentDependency names a direct or indirect dependency that is down through no fault of the release: it has no node,
// or the release does not answer for it. It returns "" if there is none.
func (s stored) absentDependency(v *progress.View, svc *api.Service, seen map[string]bool) string {
	for _, d := range svc.Spec.DependsOn {
		dep := v.Service(d.Service)
		if dep == nil || seen[d.Service] {
			continue
		}
		seen[d.Service] = true
		status := v.Status(dep)
		isDown := !status.Converged && status.UpToDate == 0
		if isDown && (status.Unplaceable || !slices.Contains(s.answersFor(v), d.Service)) {
			return d.Service
		}
		if indirect := s.absentDependency(v, dep, seen); indirect != "" {
			return indirect
		}
	}
	return ""
}
