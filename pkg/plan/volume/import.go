package volume

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// An import fills a volume with the files of a directory or of an anonymous volume. From its start, the volume has a
// copy on the node of these files. So tasks, mirrors and `orch node rm` treat it like any volume with data, and
// Snapshot.HoldOn keeps the tasks stopped.

// neverUsed is the Used of a copy on which no task has started.
const neverUsed api.Index = 1

// Imports returns the imports that have not ended, sorted by volume. Snapshot.HoldOn reports an unreadable one.
func Imports(snap *api.Snapshot) (all []*api.VolumeImport) {
	for _, name := range api.SortedKeys(api.VolumeImports.Encoded(snap)) {
		if v := ImportOf(snap, name); v != nil {
			all = append(all, v)
		}
	}
	return all
}

// ImportOf returns a volume's import if it has not ended, or else nil.
func ImportOf(snap *api.Snapshot, name string) *api.VolumeImport {
	v, _ := api.VolumeImports.Get(snap, name) // Snapshot.HoldOn reports the error
	return v
}

// MayImport reports whether an empty volume can get its first files on a node.
func (r *Records) MayImport(name string, node api.NodeID) bool {
	isElsewhere := func(c Copy) bool { return !c.Abandoned && c.Node != node }
	if r.IsCache(name) || r.Transfer(name) != nil || slices.ContainsFunc(r.Get(name).Copies, isElsewhere) {
		return false
	}
	standing := r.Judge(name, 1, node)
	return standing.MayStart() || standing.Cause == NodeAway
}

// PlanImport stores a new import, and the copy that it fills.
func PlanImport(snap *api.Snapshot, v *api.VolumeImport) ([]api.Change, error) {
	changes, err := api.VolumeImports.Put(snap, v.Volume, v)
	if err != nil {
		return nil, err
	}
	r := Read(snap)
	if filled := r.edit(v.Volume); !filled.keeps(v.Node, 1) {
		filled.put(Copy{VolumeCopy: api.VolumeCopy{Node: v.Node, Hostname: v.Hostname, Slot: 1, Used: neverUsed}})
	}
	return slices.Concat(changes, origins.Delete(snap, v.Volume), r.changes()), nil
}

// stepImports notes when the tasks of an import have stopped, and ends the imports that nobody waits for. It is a part
// of the leader's step, which plans and commits in turn. So no plan that has missed an import can still place a task.
func (r *Records) stepImports() (changes []api.Change) {
	for _, v := range Imports(r.snap) {
		switch {
		case !isMounted(r.snap, v):
			r.edit(v.Volume).dropUnmade()
			changes = append(changes, api.VolumeImports.Delete(r.snap, v.Volume)...)
		case r.Get(v.Volume).Current(1) == nil: // the user has given the files up
			changes = append(changes, giveUpImport(r.snap, v)...)
		case !v.Stopped && InTheWayOf(r.snap, v) == nil:
			v.Stopped = true
			put, _ := api.VolumeImports.Put(r.snap, v.Volume, v) // a newer version's record stays as it is
			changes = append(changes, put...)
		}
	}
	return append(changes, r.dropOrigins()...)
}

// giveUpImport ends an import without its files.
func giveUpImport(snap *api.Snapshot, v *api.VolumeImport) []api.Change {
	empty := *v
	empty.Sources = nil
	return PlanImported(snap, &empty)
}

// hasCopyBeside reports whether an import's volume is a mirror that another node can serve, without the import's files.
func (r *Records) hasCopyBeside(v *api.VolumeImport) bool {
	m := r.mirrors[v.Volume]
	return r.IsMirrored(v.Volume) && (HasSpare(r.snap, m) || IsReady(r.snap, m.Primary.Node))
}

func isMounted(snap *api.Snapshot, v *api.VolumeImport) bool {
	for _, svc := range snap.Services {
		if v.IsMountedBy(&svc.Spec.Task) {
			return true
		}
	}
	return false
}

// dropUnmade removes the copy of a cancelled import, unless its node has made the volume.
func (v *Volume) dropUnmade() {
	v.Copies = slices.DeleteFunc(v.Copies, func(c Copy) bool { return c.Used == neverUsed && !c.wasSeen() })
}

// InTheWayOf returns a task that may still write to the sources or the volume of an import, or nil.
func InTheWayOf(snap *api.Snapshot, v *api.VolumeImport) *api.Task {
	for _, t := range api.Sorted(snap.Tasks) {
		if t.NodeID == v.Node && !t.IsPending() && t.MayRun() && v.Holds(t, v.Node) {
			return t
		}
	}
	return nil
}

// MayCopy reports whether the node of an import can copy the files now. A mirror that is made must be mounted there.
func MayCopy(snap *api.Snapshot, v *api.VolumeImport) bool {
	if !v.Stopped || !IsReady(snap, v.Node) {
		return false
	}
	m, err := api.Mirrors.Get(snap, v.Volume)
	if err != nil {
		return false
	}
	return m == nil || !m.Made || (m.Primary.Node == v.Node && PhaseOf(snap, m).Allows(StartTask))
}

// PlanImported ends an import, which lets the tasks start.
func PlanImported(snap *api.Snapshot, v *api.VolumeImport) []api.Change {
	origin := *v
	origin.Services, origin.Stopped, origin.Failure = nil, false, ""
	put, _ := origins.Put(snap, v.Volume, &origin) // PlanImport has deleted any earlier one
	return append(put, api.VolumeImports.Delete(snap, v.Volume)...)
}

// ObeyImports returns the ends of the imports that ready nodes would carry out, in a forecast.
func ObeyImports(snap *api.Snapshot) (changes []api.Change) {
	for _, v := range Imports(snap) {
		if MayCopy(snap, v) && v.Failure == "" {
			changes = append(changes, PlanImported(snap, v)...)
		}
	}
	return changes
}

// checkImports refuses to restore or move a volume that waits for its files.
func checkImports(before *api.Snapshot, changes []api.Change) error {
	startsTransfer := func(c api.Change) bool { return c.Record != nil && c.Record.Kind == TransferRecords.Name && !c.Delete }
	if !slices.ContainsFunc(changes, startsTransfer) {
		return nil
	}
	for _, t := range runningTransfers(before.With(changes)) {
		for _, name := range Names(t) {
			if v := ImportOf(before, name); v != nil {
				return api.Errorf(api.CodeConflict, "%v has not ended: wait for it, or see `orch doctor`", v)
			}
		}
	}
	return nil
}
