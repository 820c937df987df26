package volume

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// A mirror's data counts as one copy of the volume, which is on the primary. A promotion changes the node of that
// copy, and not its generation.

// KeepsWholeCopy is the fault of a node that has refused a join, because the new copy would replace a whole one.
// The node accepts if the leader finds no better one.
const KeepsWholeCopy = "it has no room for a new copy beside its stale one"

// MirrorStatus is what the primary reports about a mirror. No decision about the data depends on it.
type MirrorStatus struct {
	Used, Total int64 `json:",omitempty"` // bytes of the file system
	// Filled is the progress of the join with this Epoch, in percent.
	Filled int    `json:",omitempty"`
	Epoch  uint64 `json:",omitempty"`
	// Unlinked: the second copy has reported the end of the link of this Epoch.
	Unlinked bool `json:",omitempty"`
	// Obstacle says why the primary cannot carry out its order.
	Obstacle string `json:",omitempty"`
	// Equal is when the last comparison, or else the first join, has ended. Differed is when a comparison last found them different.
	Equal, Differed time.Time `json:",omitzero"`
	// MirrorHealth is zero in StatusRecords.
	MirrorHealth
}

// StatusRecords has the status of mirrors by the names of their volumes.
var StatusRecords = api.RecordKind[MirrorStatus]{Name: "mirror status", Shared: true}

// StatusOf returns the status of a mirror, which is zero before the first report.
func StatusOf(snap *api.Snapshot, m *api.Mirror) (status MirrorStatus) {
	if stored, _ := StatusRecords.Get(snap, m.Volume); stored != nil { // the next report replaces an unreadable one
		status = *stored
	}
	if status.Epoch != m.Epoch {
		status.Filled, status.Unlinked, status.Epoch = 0, false, m.Epoch
	}
	status.MirrorHealth = healthOf(snap, m)
	return status
}

// putStatus returns the changes that store a mirror's status.
func putStatus(snap *api.Snapshot, m *api.Mirror, status MirrorStatus) ([]api.Change, error) {
	health := putHealth(snap, m, status.MirrorHealth)
	status.MirrorHealth = MirrorHealth{}
	put, err := StatusRecords.Put(snap, m.Volume, &status)
	return append(put, health...), err
}

// ForgetStatus returns the changes that delete the status of a volume's mirror.
func ForgetStatus(snap *api.Snapshot, name string) []api.Change {
	return append(StatusRecords.Delete(snap, name), HealthRecords.Delete(snap, name)...)
}

// Mirror returns the record of a volume's mirror, or nil. The caller must not change it.
func (r *Records) Mirror(name string) *api.Mirror { return r.mirrors[name] }

// IsMirrored reports whether a volume's data is in a mirror.
func (r *Records) IsMirrored(name string) bool { return r.mirrors[name] != nil && r.mirrors[name].Made }

// followMirrors moves the copies of mirrored volumes to their primaries.
func (r *Records) followMirrors() {
	r.mirrors, _ = api.Mirrors.All(r.snap) // tasks wait with the error: see Snapshot.HoldOn
	for name, m := range r.mirrors {
		if m.Made && !isDeleted(m) {
			r.edit(name).moveToPrimary(m.Primary)
		}
	}
}

// isDeleted reports whether the primary has deleted its copy for `orch volume rm`.
func isDeleted(m *api.Mirror) bool { return m.Ending == api.MirrorDelete && m.Order == api.MirrorDrop }

// moveToPrimary puts all current copies on a mirror's primary. The abandoned copies of other nodes stay.
func (v *Volume) moveToPrimary(primary api.MirrorSide) {
	current := slices.DeleteFunc(slices.Clone(v.Copies), func(c Copy) bool { return c.Abandoned || c.Slot == 0 })
	if len(current) == 0 {
		current = []Copy{{VolumeCopy: api.VolumeCopy{Slot: 1, Used: 1}}}
	}
	v.Copies = slices.DeleteFunc(v.Copies, func(c Copy) bool { return !c.Abandoned || c.Node == primary.Node })
	for _, c := range current {
		c.Node, c.Hostname = primary.Node, primary.Hostname
		c.Reported, c.Stamped = false, false
		v.put(c)
	}
}

// noteFormerPrimary keeps a task's node from counting as the volume's home, also after the mirror's end.
func (v *Volume) noteFormerPrimary(u use) {
	if c := v.find(u.node, u.slot); c == nil || c.Used < u.task.Meta.Created {
		v.put(Copy{VolumeCopy: api.VolumeCopy{Node: u.node, Slot: u.slot, Used: u.task.Meta.Created, Reported: true, Abandoned: true}})
	}
}

// needsNode reports whether a node other than the primary's may have the only usable copy of a mirror.
func needsNode(snap *api.Snapshot, m *api.Mirror, id api.NodeID) bool {
	phase := PhaseOf(snap, m)
	if phase == PhaseInDoubt && id != m.Primary.Node {
		if newest, _ := NewestCopy(snap, m); newest != nil && newest.ID == id {
			return true
		}
	}
	if !m.Current || m.Second.Node != id {
		return false
	}
	triesAgain := m.Order == api.MirrorMount && !IsMounted(m) // after a fault that the leader has forgotten
	return triesAgain || !phase.Allows(RemoveSecondNode)
}

// restartMirror has a volume's mirror made anew, from the plain volume that tasks would use. The nodes turn the
// copies of the previous mirror into plain volumes.
func (r *Records) restartMirror(name string) []api.Change {
	m := r.mirrors[name]
	if m == nil {
		return nil
	}
	put, _ := api.Mirrors.Put(r.snap, name, &api.Mirror{MirrorSpec: m.MirrorSpec, Stack: m.Stack, Cluster: r.snap.Cluster.Epoch}) // a newer version's record stays as it is
	return put
}

// giveUpMirror is restartMirror for a user who goes on without the mirror's data. A stale copy is then retired, and must
// not make the tasks wait again. So an abandoned copy on its node records the choice, as in forgetRetired.
func (r *Records) giveUpMirror(v *Volume) []api.Change {
	m := r.mirrors[v.Name]
	if m == nil {
		return nil
	}
	for _, n := range api.Sorted(r.snap.Nodes) {
		mayRetire := n.ID == m.Second.Node || m.Seen[n.ID].ID != ""
		if mayRetire && !n.Info.HasVolume(v.Name) && v.find(n.ID, 1) == nil {
			v.waive(n)
		}
	}
	return r.restartMirror(v.Name)
}

// PlanEnding asks for the end of a mirror, with api.MirrorUnfold or api.MirrorDelete.
func PlanEnding(snap *api.Snapshot, name string, ending api.MirrorOrder) ([]api.Change, error) {
	r := Read(snap)
	m := r.mirrors[name]
	if t := r.Transfer(name); t != nil && m != nil {
		return nil, api.Errorf(api.CodeConflict, "the %s has not ended: wait for it, or end it with `orch volume cancel %s`", Describe(t), shell.Word(name))
	}
	if err := r.CheckPhase(name, EndMirror); err != nil {
		return nil, err
	}
	if m.Ending != "" && m.Ending != ending {
		return nil, api.Errorf(api.CodeConflict, "the mirror %s is ending already: wait a moment", name)
	}
	next := *m
	next.Ending, next.Faults = ending, nil
	return api.Mirrors.Put(snap, name, &next)
}

// InUse reports whether a task on a mirror's primary may have the volume open.
func InUse(snap *api.Snapshot, m *api.Mirror) bool {
	for _, t := range snap.Tasks {
		mayRun := t.HasStarted() && t.IsLive() || t.Absent()
		if mayRun && t.NodeID == m.Primary.Node && Mounts(snap, t, m.Volume) {
			return true
		}
	}
	return false
}

// AwaitsMirror reports whether a task's start waits for the mount of one of its volumes.
func AwaitsMirror(snap *api.Snapshot, t *api.Task) bool {
	if !t.IsWanted() || !t.AwaitsStart() {
		return false
	}
	return slices.ContainsFunc(t.Spec.Mounts, func(mount api.Mount) bool {
		m, _ := api.Mirrors.Get(snap, mount.Source)
		return !PhaseOf(snap, m).Allows(StartTask)
	})
}

// ObeyMirrors returns the next changes that ready nodes would ask for, in a forecast.
func ObeyMirrors(snap *api.Snapshot, now time.Time) (changes []api.Change) {
	all, _ := api.Mirrors.All(snap) // a forecast without them is still of use
	for _, m := range api.Sorted(all) {
		kind := nextProposal(snap, m)
		if kind == "" {
			continue
		}
		p := &Proposal{Kind: kind, Volume: m.Volume, ID: m.ID, Epoch: m.Epoch, Node: m.Primary.Node, Mounted: m.MirrorSpec}
		next, _ := PlanProposal(snap.With(changes), p, now) // a refusal has no changes
		next = slices.DeleteFunc(next, func(c api.Change) bool { return c.Record == nil || c.Record.Kind != api.Mirrors.Name })
		changes = api.Merge(changes, next)
	}
	return changes
}

// nextProposal returns what a mirror's primary would propose next, or "".
func nextProposal(snap *api.Snapshot, m *api.Mirror) ProposalKind {
	switch {
	case !IsReady(snap, m.Primary.Node), HasFailed(m, m.Primary.Node):
		return ""
	case m.Order != "" && InUse(snap, m): // the tasks must stop first
		return ""
	case m.Order == api.MirrorLeave:
		return Release
	case m.Mounted != m.MirrorSpec:
		return Mount
	case SecondMustGo(m):
		return GoAlone
	case !m.Current && IsReady(snap, m.Second.Node):
		return EndJoin
	}
	return ""
}

// SecondMustGo reports whether the leader wants the primary to give up the present second copy, or to begin a first
// one. If Next is the primary itself, no node gets a new copy.
func SecondMustGo(m *api.Mirror) bool { return m.Next != "" && m.Next != m.Second.Node }

// MirrorCapacity returns about how many bytes of files fit into a mirror. XFS keeps its log and a reserve.
func MirrorCapacity(size int64) int64 { return size - size/20 - 80<<20 }
