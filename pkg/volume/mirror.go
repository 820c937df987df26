package volume

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A mirror's data counts as one copy of the volume, which is on the primary. A promotion changes the node of that
// copy, and not its generation.

// MirrorStatus is what the primary reports about a mirror. No decision about the data depends on it.
type MirrorStatus struct {
	Used, Total int64 `json:",omitempty"` // bytes of the file system
	// Filled is the progress of the join with this Epoch, in percent.
	Filled int    `json:",omitempty"`
	Epoch  uint64 `json:",omitempty"`
	// Obstacle says why the primary cannot carry out its order.
	Obstacle string `json:",omitempty"`
	// Equal is when the copies were last known to be equal. Differed is when a comparison last found them different.
	Equal, Differed time.Time `json:",omitzero"`
}

// StatusRecords has the status of mirrors by the names of their volumes.
var StatusRecords = api.RecordKind[MirrorStatus]{Name: "mirror status", Shared: true}

// StatusOf returns the status of a mirror, which is zero before the first report.
func StatusOf(snap *api.Snapshot, m *api.Mirror) (status MirrorStatus) {
	if stored, _ := StatusRecords.Get(snap, m.Volume); stored != nil { // the next report replaces an unreadable one
		status = *stored
	}
	if status.Epoch != m.Epoch {
		status.Filled, status.Epoch = 0, m.Epoch
	}
	return status
}

// Mirror returns the record of a volume's mirror, or nil. The caller must not change it.
func (r *Records) Mirror(name string) *api.Mirror { return r.mirrors[name] }

// IsMirrored reports whether a volume's data is in a mirror.
func (r *Records) IsMirrored(name string) bool { return r.mirrors[name] != nil && r.mirrors[name].Made }

// followMirrors moves the copies of mirrored volumes to their primaries.
func (r *Records) followMirrors() {
	r.mirrors, _ = api.Mirrors.All(r.snap) // tasks wait with the error: see Snapshot.HoldOn
	for name, m := range r.mirrors {
		if !m.Made {
			continue
		}
		v := r.edit(name)
		current := slices.DeleteFunc(slices.Clone(v.Copies), func(c Copy) bool { return c.Abandoned || c.Slot == 0 })
		if len(current) == 0 {
			current = []Copy{{VolumeCopy: api.VolumeCopy{Slot: 1, Used: 1}}}
		}
		v.Copies = slices.DeleteFunc(v.Copies, func(c Copy) bool { return !c.Abandoned || c.Node == m.Primary.Node })
		for _, c := range current {
			c.Node, c.Hostname, c.Reported, c.Stamped = m.Primary.Node, m.Primary.Hostname, false, false
			v.put(c)
		}
	}
}

// noteFormerPrimary keeps a task's node from counting as the volume's home, also after the mirror's end.
func (v *Volume) noteFormerPrimary(u use) {
	if c := v.find(u.node, u.slot); c == nil || c.Used < u.task.Meta.Created {
		v.put(Copy{VolumeCopy: api.VolumeCopy{Node: u.node, Slot: u.slot, Used: u.task.Meta.Created, Reported: true, Abandoned: true}})
	}
}

// HasSpare reports whether a mirror's second copy can take over. m may be nil.
func HasSpare(snap *api.Snapshot, m *api.Mirror) bool {
	return m != nil && m.Current && IsReady(snap, m.Second.Node) && snap.Nodes[m.Second.Node].Info.Has(api.FeatureMirrors) &&
		m.Faults[m.Second.Node].Why == "" && !InDoubt(snap, m)
}

// restartMirror has a volume's mirror made anew, from the plain volume that tasks would use. The nodes turn the
// copies of the previous mirror into plain volumes.
func (r *Records) restartMirror(name string) []api.Change {
	m := r.mirrors[name]
	if m == nil {
		return nil
	}
	put, _ := api.Mirrors.Put(r.snap, name, &api.Mirror{MirrorSpec: m.MirrorSpec, Stack: m.Stack, Cluster: r.snap.Cluster.Epoch}) // an old manager cannot lead
	return put
}

// PlanEnding asks for the end of a mirror, with api.MirrorUnfold or api.MirrorDelete.
func PlanEnding(snap *api.Snapshot, name string, ending api.MirrorOrder) ([]api.Change, error) {
	r := Read(snap)
	m := r.mirrors[name]
	switch t := r.Transfer(name); {
	case m == nil:
		return nil, api.Errorf(api.CodeNotFound, "no mirrored volume is called %q: `orch volume ls` lists the volumes", name)
	case t != nil:
		return nil, api.Errorf(api.CodeConflict, "the %s has not ended: wait for it, or end it with `orch volume cancel %s`", Describe(t), name)
	case m.Ending != "" && m.Ending != ending:
		return nil, api.Errorf(api.CodeConflict, "the mirror %s is ending already: wait a moment", name)
	case m.Made && !IsReady(snap, m.Primary.Node), InDoubt(snap, m):
		return nil, api.Errorf(api.CodeConflict, "the mirror %s is not available on %s: `orch doctor` says how to go on", name, m.Primary.Hostname)
	}
	next := *m
	next.Ending, next.Faults = ending, nil
	return api.Mirrors.Put(snap, name, &next)
}

// InUse reports whether a task on a mirror's primary may have the volume open.
func InUse(snap *api.Snapshot, m *api.Mirror) bool {
	for _, t := range snap.Tasks {
		if t.NodeID == m.Primary.Node && hasStarted(t) && !t.Status.State.Terminal() && Mounts(snap, t, m.Volume) {
			return true
		}
	}
	return false
}

// AwaitsMirror reports whether a task's start waits for the mount of one of its volumes.
func AwaitsMirror(snap *api.Snapshot, t *api.Task) bool {
	return t.Desired == api.DesiredRun && t.Status.State.Before(api.TaskStarting) && slices.ContainsFunc(t.Spec.Mounts, func(mount api.Mount) bool {
		m, _ := api.Mirrors.Get(snap, mount.Source)
		return m != nil && m.Mounted != m.MirrorSpec
	})
}

// ObeyMirrors returns the next changes that ready nodes would ask for, in a forecast.
func ObeyMirrors(snap *api.Snapshot, now time.Time) (changes []api.Change) {
	all, _ := api.Mirrors.All(snap) // a forecast without them is still of use
	for _, m := range api.Sorted(all) {
		p := Proposal{Volume: m.Volume, ID: m.ID, Epoch: m.Epoch, Node: m.Primary.Node, Mounted: m.MirrorSpec}
		switch _, failed := m.Faults[p.Node]; {
		case failed || !IsReady(snap, p.Node) || m.Order != "" && InUse(snap, m):
			continue
		case m.Order == api.MirrorLeave:
			p.Kind = Release
		case m.Mounted != m.MirrorSpec:
			p.Kind = Mount
		case m.Next != "" && m.Next != m.Second.Node:
			p.Kind = GoAlone
		case !m.Current && IsReady(snap, m.Second.Node):
			p.Kind = EndJoin
		default:
			continue
		}
		next, _ := PlanProposal(snap.With(changes), &p, now)
		changes = api.Merge(changes, slices.DeleteFunc(next, func(c api.Change) bool { return c.Record == nil || c.Record.Kind != api.Mirrors.Name }))
	}
	return changes
}

// MirrorCapacity returns about how many bytes of files fit into a mirror. XFS keeps its log and a reserve.
func MirrorCapacity(size int64) int64 { return size - size/20 - 80<<20 }
