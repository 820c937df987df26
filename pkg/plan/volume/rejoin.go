package volume

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// A removed machine may join again, as a new node with the same hostname. Its copies then count again.

// followRejoins gives the copies of removed nodes to the new nodes of their machines.
func (r *Records) followRejoins(v *Volume) {
	if r.IsMirrored(v.Name) {
		return
	}
	before := v.clone() // slots that share a directory return together
	for i := range v.Copies {
		c := &v.Copies[i]
		if c.Abandoned || c.Slot == 0 || r.snap.Nodes[c.Node] != nil {
			continue
		}
		back := joinedAgain(r.snap, c)
		if back != nil && v.find(back.ID, c.Slot) == nil && !r.hasOtherData(before, c, back) {
			c.Node, c.Reported = back.ID, true
		}
	}
}

// joinedAgain returns the new node of a copy's machine if that node has a volume of the copy's name, or nil.
func joinedAgain(snap *api.Snapshot, c *Copy) *api.Node {
	for _, n := range api.Sorted(snap.Nodes) {
		if n.Hostname == c.Hostname && n.Meta.Created > c.Used && n.Info.HasVolume(c.Volume) {
			return n
		}
	}
	return nil
}

// hasOtherData reports whether a machine has joined without the copy c, and has got a volume of the same name since:
// from a restore, a move, or the first task of another slot.
func (r *Records) hasOtherData(v *Volume, c *Copy, n *api.Node) bool {
	if t := r.Transfer(v.Name); t != nil && TargetOf(t, v.Name) == n.ID {
		return true
	}
	if stamp, stamped := n.Info.Stamps[v.Name]; stamped && stamp.Origin == c.Generation.Origin && slices.Contains(stamp.Slots, c.Slot) {
		return false
	}
	return slices.ContainsFunc(v.Copies, func(o Copy) bool { return o.Node == n.ID })
}
