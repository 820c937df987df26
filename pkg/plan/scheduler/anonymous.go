package scheduler

import (
	"fmt"
	"reflect"

	"github.com/orch-dev/orch/pkg/api"
)

// Anonymous volumes stay on the node where a slot's task ran. The slot's next task goes there too,
// if the node suits it. Otherwise it goes to another node with empty volumes: only those of
// databases are waited for.

// homeFor returns where the task must go; nil if any node will do.
func (f *fit) homeFor(t *api.Task) *site {
	if h := f.homeOf(t); h != nil {
		return h
	}
	return f.anonymousHome(t)
}

// anonymousHome returns the node with the slot's anonymous volumes; nil if there is none or it does
// not suit. If the node only failed to get the image, the task waits for it: the next attempt may
// succeed.
func (f *fit) anonymousHome(t *api.Task) *site {
	last := f.lastRun(t.Slot)
	if last != nil && last.task.Status.AnonymousVolumes == "" {
		last = f.runBefore(last, t)
	}
	if last == nil {
		return nil
	}
	if v := f.objection(&t.Spec.Reservations, last.node); v != nil && (v.filter != filterImage || f.avoided(last.node) > 0) {
		return nil
	}
	h := &site{volume: last.task.Status.AnonymousVolumes, nodes: []int{last.node}}
	if last.mayRun() {
		h.held = h.nodes
	}
	return h
}

// runBefore returns the slot's newest task with anonymous volumes, if t returns to that task's mounts after last had
// others, as in a rollback. Otherwise it returns nil.
func (f *fit) runBefore(last *use, t *api.Task) (newest *use) {
	if reflect.DeepEqual(last.task.Spec.Mounts, t.Spec.Mounts) {
		return nil
	}
	for _, other := range f.tasksOf(f.svc) {
		i, known := f.position[other.NodeID]
		hadVolumes := known && other.Slot == t.Slot && other.Status.AnonymousVolumes != ""
		isNewer := newest == nil || other.CompareAge(newest.task) > 0
		if hadVolumes && isNewer && reflect.DeepEqual(other.Spec.Mounts, t.Spec.Mounts) {
			newest = &use{other, i}
		}
	}
	return newest
}

// inherited returns the anonymous volumes that a task of the slot finds on node i, and their files.
func (f *fit) inherited(slot, i int) (string, api.VolumeFiles) {
	if last := f.lastRun(slot); last != nil && last.node == i {
		return last.task.Status.AnonymousVolumes, last.task.Status.Files
	}
	return "", api.VolumeFiles{}
}

// leftBehind tells the user which anonymous volumes a task of the slot does not find on node i.
func (f *fit) leftBehind(slot, i int) string {
	last := f.lastRun(slot)
	if last == nil || last.node == i || last.task.Status.AnonymousData() == "" {
		return ""
	}
	return fmt.Sprintf("; the task starts with empty volumes, the data of %s stays on %s", last.task.Status.AnonymousData(), f.nodes[last.node].Hostname)
}

// lastRun returns the slot's newest task that had its volumes, or nil. The status of a rejected
// task names the volumes of the task before it, if any.
func (f *fit) lastRun(slot int) *use {
	if f.last == nil {
		f.last = map[int]*use{}
		for _, t := range f.tasksOf(f.svc) {
			i, known := f.position[t.NodeID]
			had := t.Status.AnonymousVolumes != "" || t.Status.State != api.TaskRejected
			if last := f.last[t.Slot]; known && had && (last == nil || t.CompareAge(last.task) > 0) {
				f.last[t.Slot] = &use{t, i}
			}
		}
	}
	return f.last[slot]
}
