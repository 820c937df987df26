package volume

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// PlanRelocate makes the copies on a transfer's target the current ones of their slots, in a new generation. It
// abandons the slots' copies on all other nodes, unless another service has its own data there.
func PlanRelocate(snap *api.Snapshot, t *api.Transfer, now time.Time) []api.Change {
	r := Read(snap)
	var ended []api.Change
	for i := range t.Volumes {
		moved, v := &t.Volumes[i], r.edit(t.Volumes[i].Name)
		if moved.Mirrored {
			continue
		}
		to := t.TargetOf(*moved)
		ended = append(ended, r.restartMirror(v.Name)...)
		content := r.nextContent(v, moved, to, now)
		for _, slot := range r.slotsOf(v, moved) {
			var services []api.ServiceID
			source := r.sourceOf(v, moved, slot)
			if from := v.find(source, slot); from != nil {
				services = from.Services
			}
			replaced := func(c *Copy) bool {
				return c.Slot == slot && (c.Node == source || source == "" || len(c.Services) == 0 || c.BeganDuring(t))
			}
			for j := range v.Copies {
				if c := &v.Copies[j]; slot != 0 && !c.Abandoned && replaced(c) {
					c.Left = t.Stopped
				}
			}
			r.abandon(v, replaced)
			installed := Copy{VolumeCopy: r.usedNow(snap.Nodes[to], slot), Services: services, Content: content}
			installed.Reported = true // the node has installed it
			v.put(installed)
		}
		v.shareContent(to, content)
	}
	return append(ended, r.changes()...)
}

// shareContent gives new content to all slots that use a node's directory.
func (v *Volume) shareContent(node api.NodeID, content Content) {
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Node == node && !c.Abandoned {
			c.Content = content
		}
	}
}

// BeganDuring reports whether a task has started anew on the copy while a transfer ran: its source has lost the data.
func (c *Copy) BeganDuring(t *api.Transfer) bool {
	return max(c.Generation.Origin, c.Known) > numberAt(t.Started)
}

// slotsOf returns the slots whose data a transfer replaces. A mirror has one content, also for the replicas that have
// started since the transfer began.
func (r *Records) slotsOf(v *Volume, t *api.TransferVolume) []int {
	slots := slices.Clone(t.Slots)
	for _, c := range v.Copies {
		if r.IsMirrored(v.Name) && !c.Abandoned && !slices.Contains(slots, c.Slot) {
			slots = append(slots, c.Slot)
		}
	}
	return slots
}

// sourceOf returns the node whose copy a transfer replaces. Meanwhile, a mirror may have failed over, and a removed node
// may have joined again with a new ID.
func (r *Records) sourceOf(v *Volume, t *api.TransferVolume, slot int) api.NodeID {
	if r.IsMirrored(v.Name) {
		return r.mirrors[v.Name].Primary.Node
	}
	for _, c := range v.Copies {
		if r.snap.Nodes[t.From] == nil && c.Hostname == t.FromName && c.Slot == slot && !c.Abandoned {
			return c.Node
		}
	}
	return t.From
}

// nextContent describes what a transfer has put on its target. Only a move continues the origin.
func (r *Records) nextContent(v *Volume, t *api.TransferVolume, to api.NodeID, now time.Time) Content {
	number := r.nextNumber(v, now)
	next := Content{Generation: api.Generation{Number: number, Origin: number}, Restored: true}
	on := func(node api.NodeID) int {
		return slices.IndexFunc(v.Copies, func(c Copy) bool { return c.Node == node })
	}
	switch {
	case t.Moved:
		next = Content{}
		if i := on(t.From); i >= 0 {
			next = v.Copies[i].Content
		}
		next.Generation.Number, next.Stamped = number, false
	case t.Backup != nil:
		if t.Backup.Volume == v.Name {
			next.Base = t.Backup.At
		}
	case t.Staged == "" && on(to) >= 0:
		next.Base = r.LastBackup(&v.Copies[on(to)])
	}
	return next
}

// LastBackup returns the time of the newest backup that has a copy's data; zero if there is none.
func (r *Records) LastBackup(c *Copy) time.Time {
	backups, _ := Backups(r.snap) // the backups report an unreadable record
	for _, b := range slices.Backward(backups[c.Volume]) {
		sameSlot := b.Slot == c.Slot && (c.Slot != 0 || b.Node == c.Hostname)
		if sameSlot && !b.Discarded && b.Generation.Origin == c.Generation.Origin && (c.Left.IsZero() || !b.At.After(c.Left)) {
			return b.At
		}
	}
	return c.Base
}

// usedNow returns a copy that is newer than those of all existing tasks.
func (r *Records) usedNow(on *api.Node, slot int) api.VolumeCopy {
	return api.VolumeCopy{Node: on.ID, Hostname: on.Hostname, Slot: slot, Used: r.snap.Index}
}

// PlanHomes is PlanRelocate for data that was written outside the cluster, on any number of nodes.
func PlanHomes(snap *api.Snapshot, homes []api.VolumeHome) ([]api.Change, error) {
	if len(homes) == 0 {
		return nil, nil
	}
	r := Read(snap)
	for _, h := range homes {
		n := snap.Nodes[h.Node]
		if n == nil || h.Volume == "" || h.Slot < 1 {
			return nil, api.Errorf(api.CodeInvalid, "volume %q of slot %d on node %s: give a volume, a slot from 1, and a node of the cluster", h.Volume, h.Slot, h.Node)
		}
		if r.mirrors[h.Volume] != nil {
			return nil, api.Errorf(api.CodeConflict, "volume %s is mirrored: make it plain first, with `orch volume unmirror %[1]s`", shell.Word(h.Volume))
		}
		v := r.edit(h.Volume)
		r.abandon(v, func(c *Copy) bool { return c.Slot == h.Slot })
		v.put(Copy{VolumeCopy: r.usedNow(n, h.Slot)})
	}
	return r.changes(), nil
}

// PlanShun keeps tasks from the volumes that a failed transfer has left on its target. It changes nothing for a slot
// that has its copy there.
func PlanShun(snap *api.Snapshot, t *api.Transfer) []api.Change {
	r := Read(snap)
	for _, left := range t.Volumes {
		to := t.TargetOf(left)
		if snap.Nodes[to] == nil {
			continue
		}
		for _, slot := range left.Slots {
			if v := r.edit(left.Name); slot != 0 && v.find(to, slot) == nil && !left.Mirrored {
				v.put(Copy{VolumeCopy: api.VolumeCopy{Node: to, Hostname: t.TargetName(left), Slot: slot, Used: snap.Index, Abandoned: true}})
			}
		}
	}
	return r.changes()
}
