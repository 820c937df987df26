package releases

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// A step is a service that runs once for each version: a migration, a step of pre_start, or a job without triggers.
// A return gives a step its old spec like any service, but does not run it: that version has completed before.

// isStep reports whether a service is a step. tasks are its tasks, of any version.
func isStep(snap *api.Snapshot, svc *api.Service, tasks []*api.Task) bool {
	switch spec := &svc.Spec; {
	case spec.OnAddressChange != nil:
		return false
	case spec.Job != nil:
		return len(snap.Awaiting(svc)) > 0
	case change.Completes(snap, svc):
		return true
	case spec.Restart.Condition == api.RestartAny:
		return false
	}
	// Only its tasks tell a script from a server that is never restarted.
	return slices.ContainsFunc(tasks, func(t *api.Task) bool { return t.Status.State == api.TaskComplete && t.Spec.Same(withForced(svc, t)) })
}

// withForced returns the task spec of a service with the count of restarts that t has.
func withForced(svc *api.Service, t *api.Task) api.TaskSpec {
	spec := svc.Spec.Task
	spec.Forced = t.Spec.Forced
	return spec
}

// skipSteps marks the steps of a returned stack as done.
func skipSteps(p *change.Plan, stack string) {
	after := p.After()
	for _, svc := range find.Services(after, stack) {
		tasks := find.Tasks(after, svc.ID)
		if isStep(after, svc, tasks) && !staysComplete(p.Before(), svc, tasks) {
			next := *svc
			next.Done = slotsOf(after, svc)
			p.Add(api.Change{Service: &next})
		}
	}
}

// staysComplete reports whether a step has completed, and keeps its version. next is the step after the return.
func staysComplete(before *api.Snapshot, next *api.Service, tasks []*api.Task) bool {
	old := before.Services[next.ID]
	if old == nil || !old.Spec.SameTasks(&next.Spec) {
		return false
	}
	completed, _ := orchestrator.Ended(before, old, tasks)
	return completed >= len(slotsOf(before, next))
}

// slotsOf returns the slots that a service has today. A node that joins later runs a global step.
func slotsOf(snap *api.Snapshot, svc *api.Service) (slots []api.SlotKey) {
	if !svc.Spec.Mode.Global() {
		for i := range svc.Spec.Replicas {
			slots = append(slots, api.SlotKey{Slot: i + 1})
		}
		return slots
	}
	for _, n := range api.Sorted(snap.Nodes) {
		if orchestrator.Eligible(svc, n) {
			slots = append(slots, api.SlotKey{Node: n.ID})
		}
	}
	return slots
}

// begunSteps returns the names of the steps that have begun in the releases that a return undoes.
func begunSteps(snap *api.Snapshot, d change.Deploy) (names []string) {
	h := historyIn(snap, d.Stack)
	firstUndone := h[slices.IndexFunc(h, func(s stored) bool { return s.number() > d.RollbackTo })]
	hasBegun := func(t *api.Task) bool {
		return t.Meta.Created > firstUndone.Meta.Created && !t.IsPending() && t.Status.State != api.TaskRejected
	}
	for _, svc := range find.Services(snap, d.Stack) {
		if tasks := find.Tasks(snap, svc.ID); isStep(snap, svc, tasks) && slices.ContainsFunc(tasks, hasBegun) {
			names = append(names, svc.Spec.Name)
		}
	}
	return names
}
