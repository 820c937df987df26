package orchestrator

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Ended counts the slots that completed. It also reports whether a slot failed for good,
// because the restart policy allows no further task.
func Ended(snap *api.Snapshot, svc *api.Service, tasks []*api.Task) (completed int, gaveUp bool) {
	if svc.Spec.Job != nil {
		_, failed := snap.Owed(svc)
		return 0, failed != nil
	}
	slots := make(map[api.SlotKey][]*api.Task)
	for _, t := range tasks {
		if HasSlot(snap, svc, t) {
			slots[t.SlotKey()] = append(slots[t.SlotKey()], t)
		}
	}
	for _, tasks := range slots {
		goesOn := func(t *api.Task) bool { return !t.Status.State.Terminal() }
		if slices.ContainsFunc(tasks, func(t *api.Task) bool { return goesOn(t) && t.SpecVersion == svc.SpecVersion }) {
			continue
		}
		past := slices.DeleteFunc(slices.Clone(tasks), goesOn)
		switch final, failed := Final(svc, past); {
		case failed: // even if a task of an old spec still serves
			gaveUp = true
		case final && len(past) == len(tasks):
			completed++
		}
	}
	return completed, gaveUp
}

// HasSlot reports whether the slot of a task that has ended still belongs to the service.
func HasSlot(snap *api.Snapshot, svc *api.Service, t *api.Task) bool {
	if !svc.Spec.Mode.Global() {
		return t.Slot >= 1 && t.Slot <= svc.Spec.Replicas
	}
	n := snap.Nodes[t.NodeID]
	return n != nil && Eligible(svc, n) && n.TakesTasks()
}

// Eligible reports whether a global service has a slot on a node, apart from the node's
// availability.
func Eligible(svc *api.Service, n *api.Node) bool {
	_, unmet := svc.Spec.Placement.Unmet(n)
	return n.State == api.NodeReady && !unmet
}
