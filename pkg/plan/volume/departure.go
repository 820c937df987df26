package volume

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// OnlyOn returns the current copies that would be lost with the nodes selected by goes. Caches do not count.
func (r *Records) OnlyOn(goes func(api.NodeID) bool) []api.VolumeCopy {
	copies := r.copies()
	return slices.DeleteFunc(slices.Clone(copies), func(c api.VolumeCopy) bool {
		newer := func(o api.VolumeCopy) bool {
			return o.Volume == c.Volume && o.Slot == c.Slot && o.Used > c.Used && !o.Abandoned && !goes(o.Node)
		}
		if !goes(c.Node) || c.Abandoned || r.IsCache(c.Volume) {
			return true
		}
		return slices.ContainsFunc(copies, newer) && r.Get(c.Volume).LastUsedOn(c.Node, c.Slot) == nil
	})
}

// LastUsedOn returns a node's copy if a service's task in the slot has used it last, or nil. Services that share a volume
// may each have their own copy for one slot, and only the newest of these is Current.
func (v *Volume) LastUsedOn(node api.NodeID, slot int) *Copy {
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Node == node && c.Slot == slot && !c.Abandoned && len(c.Services) > 0 {
			return c
		}
	}
	return nil
}

// PlanAbandon abandons all volume copies on the nodes selected by gone, except those of mirrors that survive.
// A mirror in doubt may survive, so it waits.
func PlanAbandon(snap *api.Snapshot, gone func(api.NodeID) bool) (changes []api.Change) {
	r := Read(snap)
	for _, v := range r.All() {
		if m := r.mirrors[v.Name]; m == nil || !InDoubt(snap, m) && (!HasSpare(snap, m) || gone(m.Second.Node)) {
			changes = append(changes, r.giveUp(v, gone)...)
		}
	}
	return append(changes, r.changes()...)
}

// giveUp is fallBack, and returns the changes of the volume's mirror.
func (r *Records) giveUp(v *Volume, gone func(api.NodeID) bool) []api.Change {
	r.fallBack(v, gone)
	if m := r.mirrors[v.Name]; m != nil && gone(m.Primary.Node) {
		return r.giveUpMirror(v)
	}
	return nil
}

// fallBack abandons a volume's copies on some nodes. A slot that falls back to an older copy starts anew.
func (r *Records) fallBack(v *Volume, gone func(api.NodeID) bool) {
	before := v.clone()
	r.abandon(v, func(c *Copy) bool { return gone(c.Node) })
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Slot != 0 && c == v.Current(c.Slot) && before.Current(c.Slot).Node != c.Node {
			c.Content = Content{}
		}
	}
}

// LostWith returns the copies whose data would be gone with a node. Caches do not count.
func (r *Records) LostWith(node *api.Node) []api.VolumeCopy {
	isLost := func(id api.NodeID) bool { return id == node.ID }
	only := slices.DeleteFunc(r.OnlyOn(isLost), func(c api.VolumeCopy) bool {
		vanished := r.lossOn(r.Get(c.Volume), c.Node) == Missing // its tasks go on waiting
		return vanished || HasSpare(r.snap, r.mirrors[c.Volume])
	})
	for _, m := range api.Sorted(r.mirrors) {
		if needsNode(r.snap, m, node.ID) {
			only = append(only, api.VolumeCopy{Volume: m.Volume, Node: node.ID, Hostname: node.Hostname, Slot: 1})
		}
	}
	return only
}

// PlanDeparture applies the fate to volumes that exist only on a node that is to leave. It returns
// an error if the fate does not allow their loss.
func PlanDeparture(snap *api.Snapshot, node *api.Node, fate api.VolumeFate) ([]api.Change, error) {
	if !fate.Valid() {
		return nil, api.Errorf(api.CodeInvalid, "unknown fate of volumes %q: use %s or %s", fate, api.VolumesAbandoned, api.VolumesAwaited)
	}
	r, leaves := Read(snap), func(id api.NodeID) bool { return id == node.ID }
	only := r.LostWith(node)
	if len(only) > 0 && fate == api.VolumesKept {
		return nil, api.RefuseLoss(only, r.adviseDeparture(leaves))
	}
	if fate == api.VolumesAbandoned {
		return PlanAbandon(snap, leaves), nil
	}
	return r.changes(), nil
}
