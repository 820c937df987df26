package backups

import (
	"context"
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
	"github.com/orch-dev/orch/pkg/volume"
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
			m, installs, step := records.Mirror(v.Name), r.t.Phase == api.TransferInstalling, ""
			switch {
			case m == nil || !m.Made || volume.InDoubt(snap, m):
			case v.Mirrored && m.Primary.Node != r.t.To && installs:
				step = "switching " + v.Name + " to " + r.t.ToName
			case v.Mirrored && m.Primary.Node != r.t.To && (!m.Current || m.Second.Node != r.t.To):
				step = fmt.Sprintf("filling a copy of %s on %s (%d%%)", v.Name, r.t.ToName, volume.StatusOf(snap, m).Filled)
			case !v.Mirrored && m.Primary.Node == r.t.To && installs:
				step = "copying the previous content out of the mirror " + v.Name
			}
			if step == "" {
				continue
			}
			if fault := m.Faults[r.t.To]; fault.At.After(r.t.Started) && fault.At.After(r.t.Stopped) {
				return false, &nodeError{r.t.ToName, api.Errorf(api.CodeConflict, "mirror %s: %s", v.Name, fault.Why)}
			}
			if !canSwitch(snap, m) || v.Mirrored && m.Faults[m.Primary.Node].Why != "" && !volume.HasSpare(snap, m) {
				return false, fmt.Errorf("no node with a current copy of %s is available", v.Name)
			}
			return false, r.report(&api.Progress{Step: step})
		}
		return true, nil
	})
}

// canSwitch reports whether a ready node has a current copy of a mirror.
func canSwitch(snap *api.Snapshot, m *api.Mirror) bool {
	return m != nil && m.Made && !volume.InDoubt(snap, m) && volume.IsReady(snap, m.Primary.Node) || volume.HasSpare(snap, m)
}

// checkFits refuses a backup that is too large for its volume's mirror.
func (p *preparation) checkFits(name string, b *api.VolumeBackup) error {
	if m := p.records.Mirror(name); m != nil && b.DiskBytes > volume.MirrorCapacity(m.Size) {
		return api.Errorf(api.CodeConflict, "the backup of %s had %s, which do not fit into its mirror: raise x-orch.size and deploy first", name, overview.Bytes(b.DiskBytes))
	}
	return nil
}

// withMirror describes a mirror in the entry of its primary, and adds an entry for its second copy.
func (c *catalog) withMirror(e api.VolumeEntry) []api.VolumeEntry {
	m := c.records.Mirror(e.Name)
	if m != nil && e.State == api.CopyOld && e.Node == m.Second.Hostname && !volume.IsReady(c.snap, m.Second.Node) {
		return nil // the engine's volume of a former primary is no old copy
	} else if m == nil || !m.Made || e.State == api.CopyOld || e.Node != m.Primary.Hostname {
		return []api.VolumeEntry{e}
	}
	status := volume.StatusOf(c.snap, m)
	if e.Mirror = "primary"; m.Faults[m.Primary.Node].Why != "" {
		e.Mirror += ", cannot be mounted"
	} else if !m.Current {
		e.Mirror += ", only current copy"
	}
	if status.Total > 0 {
		e.Mirror += fmt.Sprintf(", %d%% full", status.Used*100/status.Total)
	}
	second := api.VolumeEntry{Name: e.Name, Node: m.Second.Hostname, State: api.CopyMirror, Bytes: -1, UsedBy: e.UsedBy, Generation: e.Generation, Mirror: "second copy, current"}
	switch {
	case m.Second.Node == "":
		return []api.VolumeEntry{e}
	case !volume.IsReady(c.snap, m.Second.Node):
		second.State, second.Mirror = api.CopyLost, "second copy"
	case !m.Current:
		second.State, second.Mirror = api.CopyJoining, fmt.Sprintf("second copy, %d%% filled", status.Filled)
	}
	return []api.VolumeEntry{e, second}
}
