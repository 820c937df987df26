package volume

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// MirrorPhase names the state of a mirror. It follows from the record and from the primary's node, and is not stored.
type MirrorPhase string

// The phases, in the order in which PhaseOf tests them.
const (
	PhasePlain     MirrorPhase = "plain"     // the volume has no mirror
	PhaseInDoubt   MirrorPhase = "in doubt"  // the cluster was recovered or restored, so the record may call a stale copy current
	PhaseEnding    MirrorPhase = "ending"    // an admin has asked to delete the volume, or to make it plain
	PhaseNew       MirrorPhase = "new"       // the first copy is not made: the data is in a plain volume, or there is none
	PhaseLost      MirrorPhase = "lost"      // the primary's node is down or removed
	PhaseFailed    MirrorPhase = "failed"    // the primary cannot mount its copy
	PhaseReplacing MirrorPhase = "replacing" // a restore or `orch volume use` ends the mirror, to make it anew
	PhaseSwitching MirrorPhase = "switching" // the primary unmounts the volume, so that the second copy can take over
	PhaseMounting  MirrorPhase = "mounting"  // the primary has yet to mount the volume with its present settings
	PhaseSingle    MirrorPhase = "single"    // the volume is mounted, and only the primary's copy is current
	PhaseMirrored  MirrorPhase = "mirrored"  // the volume is mounted, and both copies are current
)

// MirrorAction is a set of things that a phase may allow.
type MirrorAction uint

const (
	// StartTask lets a task start on the primary's copy.
	StartTask MirrorAction = 1 << iota
	// FailOver lets the second copy take over, if HasSpare finds it usable. `orch node rm` of the primary needs that too.
	FailOver
	// RemoveSecondNode is `orch node rm` of the node with a current second copy.
	RemoveSecondNode
	// EndMirror is `orch volume rm` or `orch volume unmirror`.
	EndMirror
	// RemoveOldCopy is `orch volume rm --node` of a plain copy. No phase allows that command for a copy of the mirror.
	RemoveOldCopy
	Move    // `orch volume move`
	Replace // `orch volume restore` or `orch volume use`
	Forget  // `orch volume forget`, unless the second copy can take over
	BackUp  // a scheduled backup, or `orch volume backup`
	Deploy  // a deploy that sets the size or flush, or that changes a service with the volume
)

// allowedIn says what each phase allows. An action can have further conditions, which do not depend on the phase.
// docs/maintainers/mirror-rules.md has the same table.
var allowedIn = map[MirrorPhase]MirrorAction{
	PhasePlain:     StartTask | RemoveOldCopy | Move | Replace | Forget | BackUp | Deploy,
	PhaseInDoubt:   Replace | Forget | Deploy,
	PhaseEnding:    FailOver | EndMirror | Forget | BackUp,
	PhaseNew:       EndMirror | RemoveOldCopy | Move | Replace | Forget | BackUp | Deploy,
	PhaseLost:      FailOver | RemoveOldCopy | Move | Replace | Forget | Deploy,
	PhaseFailed:    FailOver | EndMirror | RemoveOldCopy | Move | Replace | Forget | BackUp | Deploy,
	PhaseReplacing: FailOver | RemoveSecondNode | Move | Replace | Forget | BackUp | Deploy,
	PhaseSwitching: FailOver | RemoveSecondNode | EndMirror | Move | Replace | Forget | BackUp | Deploy,
	PhaseMounting:  FailOver | RemoveSecondNode | EndMirror | Move | Replace | Forget | BackUp | Deploy,
	PhaseSingle:    StartTask | EndMirror | RemoveOldCopy | Move | Replace | Forget | BackUp | Deploy,
	PhaseMirrored:  StartTask | FailOver | RemoveSecondNode | EndMirror | RemoveOldCopy | Move | Replace | Forget | BackUp | Deploy,
}

// Allows reports whether a mirror in this phase allows an action.
func (p MirrorPhase) Allows(action MirrorAction) bool { return allowedIn[p]&action == action }

// PhaseOf returns the phase of a mirror. m may be nil. It needs a manager's state: a node calls PhaseOfRecord.
func PhaseOf(snap *api.Snapshot, m *api.Mirror) MirrorPhase {
	if m == nil {
		return PhasePlain
	}
	phase := PhaseOfRecord(m, snap.Cluster.Epoch)
	switch {
	case slices.Contains([]MirrorPhase{PhaseInDoubt, PhaseEnding, PhaseNew}, phase):
		return phase
	case !IsReady(snap, m.Primary.Node):
		return PhaseLost
	}
	return phase
}

// PhaseOfRecord is PhaseOf without the state of the primary's node, so it never returns PhaseLost.
// clusterEpoch is the Cluster.Epoch of the state that has the record.
func PhaseOfRecord(m *api.Mirror, clusterEpoch uint64) MirrorPhase {
	switch {
	case m == nil:
		return PhasePlain
	case m.Cluster != clusterEpoch:
		return PhaseInDoubt
	case m.Ending != "":
		return PhaseEnding
	case !m.Made:
		return PhaseNew
	case HasFailed(m, m.Primary.Node):
		return PhaseFailed
	case m.Order == api.MirrorUnfold, m.Order == api.MirrorDrop:
		return PhaseReplacing
	case m.Order == api.MirrorLeave:
		return PhaseSwitching
	case m.Order != "", m.Mounted != m.MirrorSpec:
		return PhaseMounting
	case !m.Current:
		return PhaseSingle
	}
	return PhaseMirrored
}

// Phase returns the phase of a volume's mirror.
func (r *Records) Phase(name string) MirrorPhase { return PhaseOf(r.snap, r.mirrors[name]) }

// CheckPhase refuses an action that the phase of a volume's mirror does not allow, and says how to go on.
func (r *Records) CheckPhase(name string, action MirrorAction) error {
	switch phase := r.Phase(name); {
	case phase.Allows(action):
		return nil
	case phase == PhasePlain:
		return api.Errorf(api.CodeNotFound, "no mirrored volume is called %q: `orch volume ls` lists the volumes", name)
	case phase == PhaseInDoubt:
		return api.Errorf(api.CodeConflict, "the cluster was recovered or restored, and the newest copy of the mirror %s is not known yet: `orch doctor` says how to go on", name)
	case phase == PhaseEnding:
		return api.Errorf(api.CodeConflict, "volume %s is being deleted or made plain: wait a moment, and try again", name)
	case phase == PhaseLost, phase == PhaseFailed:
		return api.Errorf(api.CodeConflict, "the mirror %s is not available on %s: `orch doctor` says how to go on", name, r.mirrors[name].Primary.Hostname)
	default:
		return api.Errorf(api.CodeConflict, "the mirror %s is changing (%s): wait a moment, and try again", name, phase)
	}
}

// HasSpare reports whether a mirror's second copy can take over. m may be nil.
func HasSpare(snap *api.Snapshot, m *api.Mirror) bool {
	if !PhaseOf(snap, m).Allows(FailOver) || !m.Current {
		return false
	}
	second := m.Second.Node
	return IsReady(snap, second) && !HasFailed(m, second)
}

// CanSwitch reports whether a ready node has a current copy of a mirror. m may be nil.
func CanSwitch(snap *api.Snapshot, m *api.Mirror) bool {
	if m == nil || !m.Made || InDoubt(snap, m) {
		return false
	}
	return IsReady(snap, m.Primary.Node) || HasSpare(snap, m)
}

// HasFailed reports whether a node has lately failed to mount or fill its copy.
func HasFailed(m *api.Mirror, node api.NodeID) bool {
	_, failed := m.Faults[node]
	return failed
}

// IsMounted reports whether the primary has mounted the volume, perhaps with earlier settings.
func IsMounted(m *api.Mirror) bool { return m.Mounted != api.MirrorSpec{} }
