package orchestrator

import "github.com/orch-dev/orch/pkg/api"

// Settled reports whether no plan starts or stops a task of a service while the service, its tasks, its volumes and the
// nodes stay as they are. Each slot then has one serving task, or has completed. tasks are all tasks of the service.
// The answer may be false although nothing will happen.
func Settled(snap *api.Snapshot, svc *api.Service, tasks []*api.Task) bool {
	hasTriggers := svc.Spec.Job != nil || svc.Job != nil || svc.Spec.OnAddressChange != nil
	if hasTriggers || svc.Spec.Task.Attended != nil || svc.Update.Running() || svc.Update.Paused() || svc.Rebalance {
		return false
	}
	serving := map[api.SlotKey]bool{}
	for _, t := range tasks {
		switch {
		case isCleanedUp(t):
		case !servesInPlace(snap, svc, t) || serving[t.SlotKey()]:
			return false
		default:
			serving[t.SlotKey()] = true
		}
	}
	idle := countSlots(snap, svc) - len(serving)
	if idle == 0 {
		return true
	}
	completed, _ := Ended(snap, svc, tasks)
	return completed == idle
}

// isCleanedUp reports whether a task has ended, and neither its node nor the leader has anything left to do for it.
func isCleanedUp(t *api.Task) bool {
	return t.Status.Removed && t.Status.State.Terminal() && t.Desired == api.DesiredRemove && t.Endpoint.State == api.EndpointGone
}

// servesInPlace reports whether a task gets connections, and has no reason to end or to leave its node.
func servesInPlace(snap *api.Snapshot, svc *api.Service, t *api.Task) bool {
	node := snap.Nodes[t.NodeID]
	switch {
	case t.Desired != api.DesiredRun, t.Status.State != api.TaskRunning, t.Endpoint.State != api.EndpointReady:
		return false
	case svc.Spec.Mode.Job(), t.Migration, t.SpecVersion < svc.SpecVersion, t.Moving != "", stuck(&task{Task: t}):
		return false
	case !ofMode(svc, t.SlotKey()), t.Slot > svc.Spec.Replicas:
		return false
	case node == nil, node.State != api.NodeReady, node.Info.EngineSilent, Unfit(svc, node) != "":
		return false
	case t.NetworkOf != "":
		owner := snap.Tasks[t.NetworkOf]
		return owner != nil && isActive(&task{Task: owner})
	}
	return true
}

// countSlots returns the number of slots that a service wants while it is not being updated.
func countSlots(snap *api.Snapshot, svc *api.Service) (slots int) {
	if !svc.Spec.Mode.Global() {
		return svc.Spec.Replicas
	}
	for _, n := range snap.Nodes {
		if n.State == api.NodeReady && Unfit(svc, n) == "" {
			slots++
		}
	}
	return slots
}
