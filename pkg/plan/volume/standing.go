package volume

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// This file answers one question: may a task start on this copy? The scheduler, the nodes, and all commands and
// problems that speak of a volume ask it here.

// Standing is the answer for one copy.
type Standing struct {
	Data  Data
	Cause Cause // of DataLost and DataInDoubt
}

// Data says what a task would find in a volume.
type Data int

const (
	DataCurrent  Data = iota // the newest data that the cluster has seen
	DataFirstUse             // an empty or replaced directory, and no data is awaited
	DataLost                 // the newest data was here, and is not available
	DataInDoubt              // newer data may be elsewhere
)

// Cause says why data is lost or in doubt.
type Cause int

const (
	NoCause Cause = iota

	NodeAway // the node is down or removed
	Missing  // the engine does not have the volume
	Unmarked // the engine has a volume of that name, but without the stamp
	Older    // the volume has the stamp of an earlier generation

	MovedSince    // a stamp tells of a move or a restore that the restored state does not know
	MovedBefore   // a stamp of an earlier cluster tells of a newer copy, and no node has that copy
	RetiredMirror // a node has the files of a mirror that the state does not know
	MirrorUnsure  // the mirror's copies have not yet been compared after a recovery
	MirrorFails   // the primary cannot mount its copy
	NodeUnheard   // a node has yet to tell a restored state about its volumes: see Records.Unheard
)

// MayStart reports whether a task may start on the copy.
func (s Standing) MayStart() bool { return s.Data == DataCurrent || s.Data == DataFirstUse }

// HasVanished reports whether the node has looked for the data, and has not found it.
func (c Cause) HasVanished() bool { return c == Missing || c == Unmarked || c == Older }

// Text describes a cause on a node, as the predicate of the sentence "The volume ...".
func (c Cause) Text(hostname string) string {
	switch c {
	case NodeAway:
		return "is on node " + hostname + ", which is not available"
	case Missing:
		return "has vanished from node " + hostname
	case Unmarked:
		return "was replaced on node " + hostname + " by a directory that orch does not know"
	case Older:
		return "has gone back to older data on node " + hostname
	case MovedSince:
		return "is on a node that the cluster's restored state does not know about"
	case MovedBefore:
		return "has its newest data on a machine of an earlier cluster, which has not joined this one"
	case RetiredMirror:
		return "would start empty, although a node has the files of its former mirror"
	case MirrorUnsure:
		return "may have a newer copy than that on node " + hostname
	case NodeUnheard:
		return "may be on a node that has not yet reported to the restored cluster"
	case MirrorFails:
		return "cannot be mounted on node " + hostname
	default:
		return "is on node " + hostname
	}
}

// Judge returns the standing of the copy that a slot's task would have on a node.
func (r *Records) Judge(name string, slot int, node api.NodeID) Standing {
	v := r.Get(name)
	switch loss := r.Loss(name, node); {
	case r.Dispute(name, slot) != nil:
		return Standing{DataInDoubt, MovedSince}
	case loss != NoCause:
		return Standing{DataLost, loss}
	case r.IsMirrored(name):
		return judgeMirror(r.Phase(name))
	case v.keeps(node, slot):
		return Standing{Data: DataCurrent}
	}
	return r.judgeNewcomer(v, slot, r.snap.Nodes[node])
}

// judgeMirror is Judge for a mirror that is made. Current data may still have to be mounted: see Snapshot.HoldOn.
func judgeMirror(phase MirrorPhase) Standing {
	switch phase {
	case PhaseInDoubt:
		return Standing{DataInDoubt, MirrorUnsure}
	case PhaseFailed:
		return Standing{DataInDoubt, MirrorFails}
	default:
		return Standing{Data: DataCurrent}
	}
}

// Loss is the part of Judge that is the same for all slots. It says why a node's data is lost, or returns NoCause.
func (r *Records) Loss(name string, node api.NodeID) Cause {
	if !IsReady(r.snap, node) {
		return NodeAway
	}
	return r.lossOn(r.Get(name), node)
}

// judgeNewcomer is Judge for a slot without a copy on the node. Slot 0 has no data on other nodes.
func (r *Records) judgeNewcomer(v *Volume, slot int, n *api.Node) Standing {
	stamp := v.stampOn(n)
	inUse := slices.ContainsFunc(v.Copies, func(c Copy) bool { return c.Node == n.ID && !c.Abandoned })
	unused := slices.Contains(r.Listed(v.Name), n.ID) && stamp.Latest == stamp.Number
	switch {
	case slot != 0 && r.anyDisputed(v): // any node may have the disputed slot's data
		return Standing{DataInDoubt, MovedSince}
	case slices.Contains(r.slotsWithUnknownData(v), slot): // a node that was away does not know that its copy was replaced
		return r.JudgeEmptyStart(v.Name)
	case stamp.Number == 0 && r.awaitsRetired(v): // the node's volume may be only the empty mount point of that mirror
		return r.JudgeEmptyStart(v.Name)
	case slot != 0 && !r.IsCache(v.Name) && r.Unheard() != nil:
		return Standing{DataInDoubt, NodeUnheard}
	case inUse, unused:
		return Standing{Data: DataCurrent}
	}
	return r.JudgeEmptyStart(v.Name)
}

// JudgeEmptyStart is Judge for a slot without a copy, on a node without the volume.
func (r *Records) JudgeEmptyStart(name string) Standing {
	switch v := r.Get(name); {
	case r.IsCache(name):
	case len(r.slotsWithUnknownData(v)) > 0:
		if !r.isRestored() {
			return Standing{DataInDoubt, MovedBefore}
		}
		return Standing{DataInDoubt, MovedSince}
	case r.awaitsRetired(v):
		return Standing{DataInDoubt, RetiredMirror}
	}
	return Standing{Data: DataFirstUse}
}

// Superseded returns a volume on whose copy an absent task must not go on, or "". While the task's node is away, only
// a command or a failover causes that.
func (r *Records) Superseded(t *api.Task, on *api.Node) string {
	shared := r.snap.SharedVolumes()
	for i := range t.Spec.Mounts {
		m := &t.Spec.Mounts[i]
		name := t.Fill(m.Source, on)
		if !m.NamedVolume() || shared.Has(m, name) || r.IsCache(name) {
			continue
		}
		if c := r.Get(name).find(on.ID, t.Slot); c != nil && c.Abandoned || r.Elsewhere(name, t.Slot, on.ID) != "" {
			return name
		}
		if standing := r.Judge(name, t.Slot, on.ID); !standing.MayStart() && standing.Cause != NodeAway {
			return name
		}
	}
	return ""
}

// keeps reports whether a slot has a copy on a node that is not given up.
func (v *Volume) keeps(node api.NodeID, slot int) bool {
	c := v.find(node, slot)
	return c != nil && !c.Abandoned
}

// Expected returns the data that a task must find on a node. The state may be older than a loss, so the node checks
// that again before each start: see Unmet.
func (r *Records) Expected(t *api.Task, on *api.Node) (all []api.ExpectedVolume) {
	for i := range t.Spec.Mounts {
		m := &t.Spec.Mounts[i]
		if !m.NamedVolume() {
			continue
		}
		name := t.Fill(m.Source, on)
		if want, has := r.expectedOn(r.Get(name), on.ID); has && r.mirrors[name] == nil && !r.IsCache(name) {
			all = append(all, want)
		}
	}
	return all
}

// Unmet returns the first volume whose data a task would miss on a node, and the cause. It returns NoCause if there is none.
func Unmet(t *api.Task, info *api.NodeInfo) (name string, _ Cause) {
	for _, want := range t.Expects {
		if cause := lossOf(want, info); cause != NoCause {
			return want.Name, cause
		}
		// The leader of a restored state may place a task before it has heard of this stamp.
		stamp := info.Stamps[want.Name]
		isReplaced := want.Generation != 0 && stamp.Latest > stamp.Number
		if isReplaced && t.Slot != 0 && slices.Contains(stamp.Slots, t.Slot) {
			return want.Name, MovedSince
		}
	}
	return "", NoCause
}

// lossOf compares what a node has seen with what it must have. A node that has not looked has lost nothing.
func lossOf(want api.ExpectedVolume, info *api.NodeInfo) Cause {
	stamp, stamped := info.Stamps[want.Name]
	switch {
	case info.LacksVolume(want.Name), want.Generation != 0 && info.LacksLocalVolume(want.Name): // only those get stamps
		return Missing
	case want.Generation == 0, info.Stamps == nil, !info.HasVolume(want.Name):
		return NoCause
	case !stamped:
		return Unmarked
	case stamp.Number < want.Generation:
		return Older
	}
	return NoCause
}

// lossOn says how a node has lost a plain volume's data, which all slots there share.
func (r *Records) lossOn(v *Volume, node api.NodeID) Cause {
	n := r.snap.Nodes[node]
	want, has := r.expectedOn(v, node)
	if n == nil || !has {
		return NoCause
	}
	return lossOf(want, &n.Info)
}

// expectedOn returns the plain data that the cluster has seen on a node. It returns false if there is none.
func (r *Records) expectedOn(v *Volume, node api.NodeID) (want api.ExpectedVolume, has bool) {
	want.Name = v.Name
	for i := range v.Copies {
		c := &v.Copies[i]
		if c.Node != node || c.Abandoned {
			continue
		}
		has = has || c.wasSeen()
		if c.Stamped {
			want.Generation = max(want.Generation, c.Generation.Number)
		}
	}
	return want, has && !r.IsMirrored(v.Name)
}

// wasSeen reports whether a copy is known to have existed. A task may have been lost before it made its volume.
func (c *Copy) wasSeen() bool { return c.Reported || c.Stamped }

// awaitsMoreThan reports whether a new mirror's plain volume must have a later generation than this. The node's last
// report, on which MayBeMade rests, may be older than a loss.
func (r *Records) awaitsMoreThan(m *api.Mirror, found api.Generation) bool {
	want, _ := r.expectedOn(r.Get(m.Volume), m.Primary.Node)
	return found.Number < want.Generation
}

// MayBeMade reports whether a new mirror may take its first content from the plain volume on its primary. The mirror
// would hide for good that this data is lost or in doubt.
func (r *Records) MayBeMade(m *api.Mirror) bool {
	if m.Made || m.Primary.Node == "" {
		return true
	}
	if ImportOf(r.snap, m.Volume) != nil { // the plain volume has yet to get its files
		return false
	}
	if !IsReady(r.snap, m.Primary.Node) || r.snap.Nodes[m.Primary.Node].Info.EngineVersion == "" {
		_, hasData := r.expectedOn(r.Get(m.Volume), m.Primary.Node)
		return !hasData || m.Order != api.MirrorWait // the last answer holds until the node has looked again
	}
	copies := r.Get(m.Volume).Copies
	if len(copies) == 0 {
		return r.Judge(m.Volume, 1, m.Primary.Node).MayStart()
	}
	return !slices.ContainsFunc(copies, func(c Copy) bool {
		return c.Node == m.Primary.Node && !c.Abandoned && !r.Judge(m.Volume, c.Slot, c.Node).MayStart()
	})
}
