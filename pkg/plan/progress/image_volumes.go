package progress

import (
	"fmt"
	"path"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// ImageVolumes is how the volumes that a task's image declares differ from those of the version before it. No plan can
// foresee that: a node knows them only when it has the image. Mounts of the spec are left out.
type ImageVolumes struct {
	Left  []string // the mount points at which the version before had files
	Added []string
}

// ImageVolumesOf compares a running task with the last one of an earlier version that has served in its slot.
func ImageVolumesOf(t *api.Task, tasks []*api.Task) ImageVolumes {
	has := declaredBy(t, t)
	earlier := servedBefore(t, tasks)
	if len(earlier) == 0 {
		return ImageVolumes{Added: has}
	}
	before := earlier[len(earlier)-1]
	had := declaredBy(before, t)
	isNoLoss := func(target string) bool { return slices.Contains(has, target) || before.Status.Files.Empty.Has(target) }
	return ImageVolumes{
		Left:  slices.DeleteFunc(slices.Clone(had), isNoLoss),
		Added: slices.DeleteFunc(slices.Clone(has), func(target string) bool { return slices.Contains(had, target) }),
	}
}

// servedBefore returns the tasks of earlier versions that have served in a task's slot, oldest first.
func servedBefore(t *api.Task, tasks []*api.Task) (earlier []*api.Task) {
	for _, o := range tasks {
		isInSlot := o.ServiceID == t.ServiceID && o.SlotKey() == t.SlotKey()
		if isInSlot && o.SpecVersion < t.SpecVersion && !o.ReadySince.IsZero() {
			earlier = append(earlier, o)
		}
	}
	slices.SortFunc(earlier, (*api.Task).CompareAge)
	return earlier
}

// declaredBy returns the mount points of a task's anonymous volumes at which the spec of next has no mount.
func declaredBy(t, next *api.Task) []string {
	return slices.DeleteFunc(api.MountPoints(t.Status.AnonymousVolumes).All(), func(target string) bool {
		return slices.ContainsFunc(next.Spec.Mounts, func(m api.Mount) bool { return path.Clean(m.Target) == target })
	})
}

// emptiedDatabase says that a database's new image has left the files behind; nil if it has not.
func (v *View) emptiedDatabase(svc *api.Service, t *api.Task) *api.OutcomePart {
	if !t.IsRunning() || svc.Update.IsRollback() {
		return nil
	}
	tasks := v.Tasks(svc)
	left := ImageVolumesOf(t, tasks).Left
	if len(left) == 0 || returnsToVolumes(t, servedBefore(t, tasks)) {
		return nil
	}
	return &api.OutcomePart{
		Why: fmt.Sprintf("it has started without its data in %s: the new image has no volume there", left[0]),
		Do:  fmt.Sprintf("the data is still on its node: `orch service rollback %s` returns to it, and `orch restart %[1]s` goes on without it", svc.Spec.Name),
	}
}

// returnsToVolumes reports whether a task undoes the only change of its slot's volumes, as after a reverted commit.
func returnsToVolumes(t *api.Task, earlier []*api.Task) bool {
	isSame := func(a, b *api.Task) bool { return a.Status.AnonymousVolumes == b.Status.AnonymousVolumes }
	stages := slices.CompactFunc(earlier, isSame)
	return len(stages) == 2 && isSame(stages[0], t)
}
