package releases

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/orchestrator"
	"github.com/orch-dev/orch/pkg/progress"
)

// An outage can pause an update. That is no fault of the release, which may be the fix, so it causes no return.

// mayMeetOutage reports whether an update is paused by errors that no old task could have shared. Only an explicit
// fail_on_errors lets these undo a release.
func mayMeetOutage(svc *api.Service) bool {
	return svc.PausedByErrors() && svc.Update.Verdict.Unpaired && !svc.Spec.FailOnErrors
}

// onlyAwaitsNodeOf names a dependency without a node, if the release has failed only by updates that have waited for
// such a one until their deadline. Otherwise it returns "".
func (s stored) onlyAwaitsNodeOf(v *progress.View) (dependency string) {
	report := progress.Of(v, s.change(v))
	for _, part := range report.Decisive() {
		svc := v.Service(part.Service)
		if part.Cause != api.CausePaused || orchestrator.Begun(svc, v.Tasks(svc)) {
			return ""
		}
		if dependency = dependencyWithoutNode(v, svc, map[string]bool{}); dependency == "" {
			return ""
		}
	}
	return dependency
}

// dependencyWithoutNode names a direct or indirect dependency that is down because no node suits it; "" if there is none.
func dependencyWithoutNode(v *progress.View, svc *api.Service, seen map[string]bool) string {
	for _, d := range svc.Spec.DependsOn {
		dep := v.Service(d.Service)
		if dep == nil || seen[d.Service] {
			continue
		}
		seen[d.Service] = true
		if status := v.Status(dep); status.Unplaceable && status.Running == 0 {
			return d.Service
		}
		if indirect := dependencyWithoutNode(v, dep, seen); indirect != "" {
			return indirect
		}
	}
	return ""
}
