package backups

import (
	"context"
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A transfer does not touch a mirror itself: the planner of the mirrors sees the transfer, and acts.
//
//   - A move fills a second copy on the target, and switches to it.
//   - For other content on the primary, the mirror becomes a plain volume before the installation.
//   - After a transfer that brings other content, the mirror is made anew.

// awaitMirrors waits until a transfer's mirrors have done their part of the present phase.
func (r *runner) awaitMirrors(ctx context.Context) error {
	return r.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) {
		records := volume.Read(snap)
		for _, v := range r.t.Volumes {
			m := records.Mirror(v.Name)
			step := mirrorStep(snap, r.t, v, m)
			if step == "" {
				continue
			}
			if err := checkMirrorStep(snap, r.t, v, m); err != nil {
				return false, err
			}
			return false, r.report(&api.Progress{Step: step})
		}
		return true, nil
	})
}

// mirrorStep describes what a transfer waits for in one volume's mirror, or returns "". m may be nil.
func mirrorStep(snap *api.Snapshot, t *api.Transfer, v api.TransferVolume, m *api.Mirror) string {
	if m == nil || !m.Made || volume.InDoubt(snap, m) {
		return ""
	}
	installs := t.Phase == api.TransferInstalling
	targetIsPrimary := m.Primary.Node == t.TargetOf(v)
	targetIsCurrent := m.Current && m.Second.Node == t.TargetOf(v)
	mustSwitch := v.Mirrored && !targetIsPrimary
	mustMount := v.Mirrored && !volume.IsMounted(m) && volume.IsReady(snap, t.TargetOf(v)) // if that fails, the mirror goes back
	switch {
	case installs && (mustSwitch || mustMount):
		return "switching " + v.Name + " to " + t.TargetName(v)
	case mustSwitch && !targetIsCurrent:
		return fmt.Sprintf("filling a copy of %s on %s (%d%%)", v.Name, t.TargetName(v), volume.StatusOf(snap, m).Filled)
	case !v.Mirrored && targetIsPrimary && installs:
		return "copying the previous content out of the mirror " + v.Name
	}
	return ""
}

// checkMirrorStep fails if a transfer would wait for a mirror in vain.
func checkMirrorStep(snap *api.Snapshot, t *api.Transfer, v api.TransferVolume, m *api.Mirror) error {
	fault := m.Faults[t.TargetOf(v)]
	isRecent := fault.At.After(t.Started) && fault.At.After(t.Stopped)
	if isRecent && fault.Why != volume.KeepsWholeCopy { // after that refusal, the node accepts
		return &nodeError{hostname: t.TargetName(v), err: api.Errorf(api.CodeConflict, "mirror %s: %s", v.Name, fault.Why)}
	}
	hasNoSource := volume.HasFailed(m, m.Primary.Node) && !volume.HasSpare(snap, m)
	if !volume.CanSwitch(snap, m) || v.Mirrored && hasNoSource {
		return fmt.Errorf("no node with a current copy of %s is available", v.Name)
	}
	return nil
}

// mirrorChange says why a mirror is about to take a volume's directory away, or has yet to bring it. It returns "" if
// the directory stays, also while something keeps the mirror from its change. m may be nil.
func mirrorChange(snap *api.Snapshot, m *api.Mirror) string {
	if m == nil || !volume.IsReady(snap, m.Primary.Node) || volume.HasFailed(m, m.Primary.Node) {
		return ""
	}
	isStuck := volume.IsMounted(m) && volume.StatusOf(snap, m).Obstacle != ""
	if isStuck || m.Order == api.MirrorWait {
		return ""
	}
	switch phase := volume.PhaseOf(snap, m); {
	case phase == volume.PhaseInDoubt:
		return ""
	case phase == volume.PhaseNew:
		return "the mirror " + m.Volume + " is being made"
	case m.Order != "", !volume.IsMounted(m):
		return fmt.Sprintf("the mirror %s is changing (%s)", m.Volume, phase)
	}
	return ""
}

// mirrorChanges ends a backup for the sake of a mirror. It is an errInterrupted.
type mirrorChanges struct{ change string }

func (e mirrorChanges) Error() string { return e.change + "; try again in a moment" }

func (mirrorChanges) Is(target error) bool { return target == errInterrupted }

// checkMirrorStays fails with mirrorChanges if a copy's mirror is changing, or has left the copy's node. A running backup
// would lose its directory or its task, and would keep the volume from being unmounted.
func checkMirrorStays(snap *api.Snapshot, one *volumeCopy) error {
	m, _ := api.Mirrors.Get(snap, one.volume) // the mirrors report an unreadable record
	if change := mirrorChange(snap, m); change != "" {
		return mirrorChanges{change}
	}
	if m != nil && m.Made && m.Primary.Node != one.node {
		return mirrorChanges{"the mirror " + m.Volume + " has gone to " + m.Primary.Hostname}
	}
	return nil
}

// awaitSteadyMirrors waits until no mirror changes whose volume is backed up together with this one.
func (s *server) awaitSteadyMirrors(ctx context.Context, name string, send func(*api.BackupProgress) error) error {
	said := ""
	return s.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) {
		change := newCatalog(snap).mirrorChangeAround(name)
		if change == "" || change == said {
			return change == "", nil
		}
		said = change
		return false, send(&api.BackupProgress{Progress: api.Progress{Step: "waiting: " + change}})
	})
}

// mirrorChangeAround is mirrorChange for all volumes that are backed up together with one.
func (c *catalog) mirrorChangeAround(name string) string {
	for _, one := range c.where(name, (*volumeCopy).current) {
		for _, other := range c.backedUpWith(one) {
			if change := mirrorChange(c.snap, c.records.Mirror(other.volume)); change != "" {
				return change
			}
		}
	}
	return ""
}

// hasMirrorCopy reports whether `orch volume rm --node` would hit one of the two copies of a mirror. The second copy's
// node may also have an old plain copy. That node may have been the primary, so its volume counts as plain only after
// the present primary has mounted the mirror.
func (c *catalog) hasMirrorCopy(name string, node api.NodeID) bool {
	m := c.records.Mirror(name)
	switch {
	case m == nil:
		return false
	case node == m.Primary.Node:
		return m.Made
	case node == m.Second.Node:
		mayBeMounted := m.Current && !volume.IsMounted(m)
		return mayBeMounted || c.on(name, node) == nil
	}
	return false
}

func errMirrorCopy(name, hostname string) error {
	return api.Errorf(api.CodeConflict, "node %s has one of the two copies of the mirror %s: "+
		"drain the node to move it, keep one copy with `orch volume unmirror %[2]s`, or leave out --node to delete both", hostname, shell.Word(name))
}

// checkMirrorAllowsRemoval refuses to delete a copy if the volume's mirror does not allow that.
func (c *catalog) checkMirrorAllowsRemoval(one *volumeCopy, withOthers bool) error {
	switch {
	case c.records.Mirror(one.volume) == nil:
		return nil
	case withOthers:
		return c.records.CheckPhase(one.volume, volume.EndMirror)
	case c.hasMirrorCopy(one.volume, one.node): // in a repeated call, the roles may have changed
		return errMirrorCopy(one.volume, one.hostname)
	}
	return c.records.CheckPhase(one.volume, volume.RemoveOldCopy)
}

// checkFits refuses a backup that is too large for its volume's mirror.
func (p *preparation) checkFits(name string, b *api.VolumeBackup) error {
	if m := p.records.Mirror(name); m != nil && b.DiskBytes > volume.MirrorCapacity(volume.ActualSize(p.snap, m)) {
		return api.Errorf(api.CodeConflict, "the backup of %s had %s, which do not fit into its mirror: raise x-orch.size and deploy first", name, overview.Bytes(b.DiskBytes))
	}
	return nil
}

// withMirror describes a mirror in the entry of its primary, and adds an entry for its second copy.
func (c *catalog) withMirror(e api.VolumeEntry) []api.VolumeEntry {
	m := c.records.Mirror(e.Name)
	if m == nil {
		return []api.VolumeEntry{e}
	}
	secondIsReady := volume.IsReady(c.snap, m.Second.Node)
	isOld := e.State == api.CopyOld
	if isOld && e.Node == m.Second.Hostname && !secondIsReady {
		return nil // the engine's volume of a former primary is no old copy
	}
	if isOld || !m.Made || e.Node != m.Primary.Hostname {
		return []api.VolumeEntry{e}
	}
	status := volume.StatusOf(c.snap, m)
	e.Mirror = "primary"
	e.MirrorAtRest = c.records.Phase(e.Name) == volume.PhaseMirrored && !volume.SecondMustGo(m) && e.Transfer == ""
	switch {
	case volume.HasFailed(m, m.Primary.Node):
		e.Mirror += ", cannot be mounted"
	case c.records.Phase(e.Name) == volume.PhaseInDoubt:
		e.Mirror += ", in doubt"
	case !m.Current:
		e.Mirror += ", only current copy"
	}
	if status.Total > 0 {
		e.Mirror += fmt.Sprintf(", %d%% full", status.Used*100/status.Total)
	}
	second := api.VolumeEntry{Name: e.Name, Node: m.Second.Hostname, State: api.CopyMirror, Bytes: -1, UsedBy: e.UsedBy, Generation: e.Generation, Mirror: "second copy, current"}
	switch {
	case m.Second.Node == "":
		return []api.VolumeEntry{e}
	case !secondIsReady:
		second.State, second.Mirror = api.CopyLost, "second copy"
		second.NodeDown = c.snap.Nodes[m.Second.Node] != nil
	case c.records.Phase(e.Name) == volume.PhaseInDoubt && m.Current:
		second.Mirror = "second copy, in doubt"
	case !m.Current:
		second.State, second.Mirror = api.CopyJoining, fmt.Sprintf("second copy, %d%% filled", status.Filled)
		if status.Filled == 0 {
			second.Problem = m.Faults[m.Second.Node].Why
		}
	}
	return []api.VolumeEntry{e, second}
}
