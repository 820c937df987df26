package progress

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// A node knows the volumes that an image declares only when it has the image. So no plan can foresee how they change.

// AddedVolumes returns the volumes that the image of a running task declares, and that the version before it in its
// slot did not have.
func AddedVolumes(t *api.Task, tasks []*api.Task) []string {
	has := declaredBy(t, t)
	earlier := servedBefore(t, tasks)
	if len(earlier) == 0 {
		return has
	}
	had := declaredBy(earlier[len(earlier)-1], t)
	return slices.DeleteFunc(has, func(target string) bool { return slices.Contains(had, target) })
}

// leftVolumes returns the anonymous volumes in which a task had files, and that the next one lacks.
func leftVolumes(before, next *api.Task) []string {
	has := declaredBy(next, next)
	return slices.DeleteFunc(declaredBy(before, next), func(target string) bool {
		return slices.Contains(has, target) || before.Status.Files.Empty.Has(target)
	})
}

// scratchDirs have no files that a program needs after its restart.
var scratchDirs = []string{"/run", "/tmp", "/var/cache", "/var/log", "/var/run", "/var/tmp"}

// isExpendable reports whether nobody misses an anonymous volume of a task that is no database. If the spec had the
// volume, the user has removed it, and the plan has said so.
func isExpendable(t *api.Task, target string) bool {
	return isMountedBy(t, target) || slices.ContainsFunc(scratchDirs, func(dir string) bool { return api.IsWithin(target, dir) })
}

func isMountedBy(t *api.Task, target string) bool {
	return slices.ContainsFunc(t.Spec.Mounts, func(m api.Mount) bool { return path.Clean(m.Target) == target })
}

// differInVolumes reports whether the tasks that run or have served have different anonymous volumes.
func differInVolumes(tasks []*api.Task) bool {
	var first *api.Task
	for _, t := range tasks {
		if !t.IsRunning() && t.ReadySince.IsZero() {
			continue
		}
		first = cmp.Or(first, t)
		if t.Status.AnonymousVolumes != first.Status.AnonymousVolumes {
			return true
		}
	}
	return false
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
	return slices.DeleteFunc(api.MountPoints(t.Status.AnonymousVolumes).All(), func(target string) bool { return isMountedBy(next, target) })
}

// leftData says that a task's new image has left the files of its slot behind; nil if it has not.
func (v *View) leftData(svc *api.Service, t *api.Task) *api.OutcomePart {
	if !t.IsRunning() || svc.Update.IsRollback() {
		return nil
	}
	earlier := servedBefore(t, v.Tasks(svc))
	if len(earlier) == 0 {
		return nil
	}
	before := earlier[len(earlier)-1]
	left := leftVolumes(before, t)
	if !database.RecognizeService(&svc.Spec).Starts() {
		left = slices.DeleteFunc(left, func(target string) bool { return isExpendable(before, target) })
	}
	if len(left) == 0 || returnsToVolumes(t, earlier) {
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
