package capacity

import (
	"encoding/json"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Each manager keeps all tasks in memory, and each task has a copy of its service's settings. These numbers keep a leader within 1 GB.
const (
	// MaxTasks limits the tasks that the cluster's services ask for.
	MaxTasks = 10_000
	// TaskBytes is the size of a task's settings, as JSON, from which the task counts once more.
	TaskBytes = 2 << 10
)

var taskLimit = Limit{
	What: "tasks", Most: MaxTasks,
	Instead: "use fewer replicas. A task counts once more for each 2 KiB of its settings, so mount long variables or commands as a config",
}

// exceededTasks is Exceeded for the managers' memory. Only changes of services count: an overfull cluster must accept
// a node that replaces a lost one.
func exceededTasks(snap *api.Snapshot, changes []api.Change) *Excess {
	added, most := 0, 0
	excess := &Excess{Limit: taskLimit}
	var grown []api.Change
	for _, c := range changes {
		if c.Service == nil {
			continue
		}
		old := snap.Services[c.Service.ID]
		more := -tasksOf(snap, old)
		if !c.Delete {
			more += tasksOf(snap, c.Service)
		}
		added += more
		if more > most {
			most, excess.Service = more, c.Service.Spec.Name
		}
		if more > 0 {
			grown = append(grown, c)
		}
	}
	if added <= 0 || undoesFailure(snap, changes, grown) {
		return nil
	}
	before := 0
	for _, svc := range snap.Services {
		before += tasksOf(snap, svc)
	}
	if before > MaxTasks && goesBack(snap, changes, grown) {
		return nil
	}
	if excess.Needed = before + added; excess.Needed <= MaxTasks {
		return nil
	}
	return excess
}

// goesBack reports whether changes roll back a stack, or each of the services that grow by them.
func goesBack(snap *api.Snapshot, changes, grown []api.Change) bool {
	goesOn := func(c api.Change) bool { return !isRollback(snap.Services[c.Service.ID], c.Service) }
	return addsRelease(changes, api.LabelRollback) || !slices.ContainsFunc(grown, goesOn)
}

// undoesFailure reports whether changes return from a failed atomic release, or from unfinished updates. These must
// have a way back, also if the cluster was overfull only before them.
func undoesFailure(snap *api.Snapshot, changes, grown []api.Change) bool {
	if addsRelease(changes, api.LabelReturnsFrom) {
		return true
	}
	isFinished := func(c api.Change) bool { return !isUpdating(snap.Services[c.Service.ID]) }
	return goesBack(snap, changes, grown) && !slices.ContainsFunc(grown, isFinished)
}

// addsRelease reports whether changes add a release with a label.
func addsRelease(changes []api.Change, label string) bool {
	return slices.ContainsFunc(changes, func(c api.Change) bool {
		isNewRelease := c.File != nil && c.File.Class == api.ClassRelease && c.Expected() == 0
		return isNewRelease && c.File.Labels[label] != ""
	})
}

// isRollback reports whether a service asks for no more and no larger tasks than its previous spec. The specs may
// differ, because a rollback keeps the guards. old may be nil.
func isRollback(old, next *api.Service) bool {
	if old == nil || old.Previous == nil {
		return false
	}
	sameSlots := next.Spec.Mode == old.Previous.Mode && next.Spec.Replicas <= old.Previous.Replicas
	return sameSlots && weightOf(&next.Spec) <= weightOf(old.Previous)
}

// isUpdating reports whether a service's update runs or is paused. svc may be nil.
func isUpdating(svc *api.Service) bool {
	return svc != nil && (svc.Update.Running() || svc.Update.Paused())
}

// tasksOf returns how many tasks a service counts as for MaxTasks; 0 for nil. All replicas of a job count, also completed ones.
func tasksOf(snap *api.Snapshot, svc *api.Service) int {
	if svc == nil {
		return 0
	}
	slots := svc.Spec.Replicas
	if svc.Spec.Mode.Global() {
		slots = nodesFor(snap, svc)
	}
	return slots * weightOf(&svc.Spec)
}

// weightOf returns how often each task of a spec counts.
func weightOf(spec *api.ServiceSpec) int {
	settings, _ := json.Marshal(&spec.Task) // the validation has encoded it
	size := len(settings) + len(spec.Networks)*api.IDLength
	return 1 + size/TaskBytes
}
