package orchestrator

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// NextWake returns the next time at which this package or the scheduler may plan a change although
// nothing has happened. Examples are the end of a restart delay, of an update's delay or of a
// deadline. It is zero if there is no such time.
func NextWake(snap *api.Snapshot, now time.Time) time.Time {
	var next time.Time
	consider := func(at time.Time) {
		if at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	updating := map[api.ServiceID][]*api.Task{} // tasks of services with an outdated task
	for _, t := range snap.Tasks {
		if n := snap.Nodes[t.NodeID]; t.Desired == api.DesiredStop && n != nil && n.Info.EngineSilent {
			consider(t.DrainingSince.Add(t.Spec.StopGrace)) // see outOfReach
		}
		if t.Desired != api.DesiredRun || t.Status.State.Terminal() {
			continue
		}
		if t.Status.State == api.TaskPending {
			consider(t.NotBefore)
		}
		consider(sidecarDue(snap, t))
		svc := snap.Services[t.ServiceID]
		switch {
		case svc == nil:
		case t.SpecVersion < svc.SpecVersion:
			updating[svc.ID] = nil
		case !svc.Update.Running() && !svc.Update.Paused():
		default:
			consider(progressDue(svc, t))
			consider(t.WorksSince().Add(svc.Rules().Monitor))
			consider(promotionDue(svc, t))
		}
	}
	if len(updating) == 0 {
		return next
	}
	for _, t := range snap.Tasks {
		if _, is := updating[t.ServiceID]; is {
			updating[t.ServiceID] = append(updating[t.ServiceID], t)
		}
	}
	for id, tasks := range updating {
		consider(updateDue(snap.Services[id], tasks))
	}
	return next
}
