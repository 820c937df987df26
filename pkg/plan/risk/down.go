package risk

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// downServices returns the names of the services that wait for their only serving task. The forecast assumes that new
// tasks work, but the machine that a service has just left may be its only way back.
func downServices(snap *api.Snapshot) (names []string) {
	serving := servingTasks(snap)
	awaitsTask := map[api.ServiceID]bool{}
	for _, t := range snap.Tasks {
		svc := snap.Services[t.ServiceID]
		if svc != nil && !t.HasEnded() && !t.BetweenRuns(svc) {
			awaitsTask[svc.ID] = true
		}
	}
	for _, svc := range usersServices(snap) {
		isStopped := !svc.Spec.Mode.Global() && svc.Spec.Replicas == 0
		switch {
		case len(serving[svc.ID]) > 0, !awaitsTask[svc.ID], isStopped:
		case change.Completes(snap, svc), accepts(svc, api.RiskKey{Kind: api.RiskOutage}):
		default:
			names = append(names, svc.Spec.Name)
		}
	}
	return names
}

// downInStack returns those of the names that are services of a stack.
func downInStack(snap *api.Snapshot, names []string, stack string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		svc := snap.ServiceByName(name)
		return svc == nil || svc.Stack != stack
	})
}
