package reboot

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A machine that shuts down stops a task after the tasks that depend on it, also those of other machines that shut down.
// The states of such tasks do not change (see agent.Halt), so their machines tell the leader which ones have ended.

// halted is the record of the tasks that a machine has stopped in its shutdown. It has only tasks with dependencies.
type halted struct {
	Tasks []api.TaskID `json:"tasks"`
}

// haltedRecords has the records by the IDs of their nodes.
var haltedRecords = api.RecordKind[halted]{Name: "halted tasks", Shared: true}

func haltedOn(snap *api.Snapshot, id api.NodeID) []api.TaskID {
	h, _ := haltedRecords.Get(snap, string(id)) // without the record, tasks wait until that machine leaves
	if h == nil {
		return nil
	}
	return h.Tasks
}

// planHalted records the end of one of a node's own tasks.
func planHalted(snap *api.Snapshot, id api.NodeID, task api.TaskID) ([]api.Change, error) {
	known := haltedOn(snap, id)
	isOwn := snap.Tasks[task] != nil && snap.Tasks[task].NodeID == id
	if !isOwn || !ShutsDown(snap, id) || slices.Contains(known, task) {
		return nil, nil
	}
	return haltedRecords.Put(snap, string(id), &halted{Tasks: append(known, task)})
}

// forgetHalted deletes the records of the machines that have stopped all their tasks.
func forgetHalted(snap *api.Snapshot) (changes []api.Change) {
	for _, key := range api.SortedKeys(haltedRecords.Encoded(snap)) {
		if PhaseOf(snap, api.NodeID(key)) != Announced {
			changes = append(changes, haltedRecords.Delete(snap, key)...)
		}
	}
	return changes
}

// HasDependencies reports whether another task may wait for the end of this one.
func HasDependencies(view *api.Snapshot, t *api.Task) bool {
	svc := view.Services[t.ServiceID]
	return svc != nil && len(svc.Spec.DependsOn) > 0
}

// IsNeeded reports whether a task of a machine that shuts down has a dependant that is about to stop, and has not yet.
// view is that node's, and ended has the tasks that the node has stopped.
func IsNeeded(view *api.Snapshot, t *api.Task, ended []api.TaskID) bool {
	dependencies := dependenciesIn(view)
	for _, other := range view.Tasks {
		runs := other.MayRun() && !other.AwaitsStart()
		needs := runs && slices.Contains(dependencies.of(other.ServiceName), t.ServiceName)
		switch {
		case !needs, other.ServiceID == t.ServiceID:
		case other.NodeID == t.NodeID:
			if !slices.Contains(ended, other.ID) {
				return true
			}
		case PhaseOf(view, other.NodeID) == Announced && volume.IsReady(view, other.NodeID):
			if !slices.Contains(haltedOn(view, other.NodeID), other.ID) {
				return true
			}
		}
	}
	return false
}
