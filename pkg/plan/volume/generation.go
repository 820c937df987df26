package volume

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The leader writes each copy's generation beside the data, as a stamp. So the nodes know which copy is the newest,
// also after the cluster was restored from an earlier state.

// followStamps compares each copy with the stamp that its node reports.
func (r *Records) followStamps() {
	for _, v := range r.byName {
		for i := range v.Copies {
			c := &v.Copies[i]
			n := r.snap.Nodes[c.Node]
			if n == nil || n.Info.Stamps == nil || c.Abandoned || c.Generation.Number == 0 || r.IsMirrored(v.Name) {
				continue
			}
			switch stamp := n.Info.Stamps[v.Name]; {
			case stamp.Generation == c.Generation:
				c.Stamped = true
			case r.wasGivenAway(c, stamp):
				r.abandon(v, func(o *Copy) bool { return o == c })
			case stamp.Number <= c.Generation.Number || stamp.Latest != stamp.Number:
			case stamp.Origin == c.Generation.Origin: // copied to another disk
				c.Generation, c.Stamped = stamp.Generation, true
			default: // restored in place after this state
				c.Content = Content{Generation: stamp.Generation, Stamped: true}
			}
		}
		r.followReturns(v)
	}
}

// followReturns makes an abandoned copy the current one if its slot has returned to it after the time of a restored
// state. While the slot has another current copy, a user chooses: see Dispute.
func (r *Records) followReturns(v *Volume) {
	if !r.isRestored() || r.IsMirrored(v.Name) {
		return
	}
	for i := range v.Copies {
		c := &v.Copies[i]
		if !r.wasAbandonedEarlier(c) || v.Current(c.Slot) != nil {
			continue
		}
		if stamp, isNewest := r.newestStamp(v, c); isNewest {
			c.Abandoned, c.Left = false, time.Time{}
			c.Content = Content{Generation: stamp.Generation, Stamped: true}
		}
	}
}

// wasAbandonedEarlier reports whether a copy was abandoned before the state was restored. A Used of 1 has no time: it
// marks a directory that a user has given up although no task of the state has had it.
func (r *Records) wasAbandonedEarlier(c *Copy) bool {
	return c.Abandoned && c.Used > 1 && c.Used.IsBeforeGroupOf(r.snap.Index)
}

// newestStamp returns the stamp on a copy's node, and whether neither the state nor another stamp tells of newer data
// for the copy's slot.
func (r *Records) newestStamp(v *Volume, c *Copy) (own api.VolumeStamp, isNewest bool) {
	latest := v.latest(c.Slot) + 1
	for _, n := range r.snap.Nodes {
		stamp := n.Info.Stamps[v.Name]
		if !slices.Contains(stamp.Slots, c.Slot) {
			continue
		}
		latest = max(latest, stamp.Latest)
		if n.ID == c.Node {
			own = stamp
		}
	}
	return own, own.Number == latest
}

// wasGivenAway reports whether a copy's directory has got the data of other slots after the time of a restored state.
// That needed a command that has deleted or moved the copy's own data.
func (r *Records) wasGivenAway(c *Copy, stamp api.VolumeStamp) bool {
	newer := stamp.Number > r.newestOn(c) && stamp.Origin != c.Generation.Origin
	lacksSlot := len(stamp.Slots) < api.MaxStampSlots && !slices.Contains(stamp.Slots, c.Slot)
	return r.isRestored() && newer && c.Slot != 0 && lacksSlot
}

// newestOn returns the highest generation that the state knows for a copy's directory.
func (r *Records) newestOn(c *Copy) (number uint64) {
	for _, o := range r.Get(c.Volume).Copies {
		if o.Node == c.Node {
			number = max(number, o.Generation.Number)
		}
	}
	return number
}

// numberAt returns the lowest number of a generation that begins at a time.
func numberAt(at time.Time) uint64 { return uint64(max(at.UnixMilli(), 0)) }

// nextNumber returns a number above all generations of a volume.
func (r *Records) nextNumber(v *Volume, now time.Time) uint64 {
	number := numberAt(now)
	for _, c := range v.Copies {
		number = max(number, c.Generation.Number+1)
	}
	for _, n := range r.snap.Nodes {
		if r.mayKnowMore(n) || slices.Contains(v.nodes(), n.ID) {
			number = max(number, n.Info.Stamps[v.Name].Latest+1)
		}
	}
	return number
}

// beginGenerations gives a generation to each copy that has started anew.
func (r *Records) beginGenerations(v *Volume, now time.Time) {
	begun := map[api.NodeID]uint64{}
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Generation.Number == 0 && !c.Abandoned {
			if begun[c.Node] == 0 {
				begun[c.Node] = r.nextNumber(v, now)
			}
			c.Generation = api.Generation{Number: begun[c.Node], Origin: begun[c.Node]}
		}
	}
}

// renumberJoined gives a directory a new number when a slot has joined it, and keeps its origin, as in a move. The slot's
// earlier copy may have a higher number, and its stamp would lead the slot back in a restored state.
func (r *Records) renumberJoined(v *Volume) {
	for i := range v.Copies {
		c := &v.Copies[i]
		hasJoined := !c.Abandoned && c.Slot != 0 && c.Known > c.Generation.Number
		if !hasJoined || !c.Stamped || r.Loss(v.Name, c.Node) != NoCause {
			continue
		}
		if r.IsMirrored(v.Name) || r.Transfer(v.Name) != nil || r.anyDisputed(v) {
			return
		}
		number := c.Known
		for j := range v.Copies {
			if o := &v.Copies[j]; o.Node == c.Node && !o.Abandoned {
				o.Generation.Number, o.Stamped = number, false
			}
		}
	}
}

// noteSuccessors lets each abandoned copy remember what has replaced it: the successor's record may be deleted first.
func (v *Volume) noteSuccessors() {
	for i := range v.Copies {
		if c := &v.Copies[i]; c.Abandoned && v.latest(c.Slot) > c.Generation.Number {
			c.Known = max(c.Known, v.latest(c.Slot))
		}
	}
}

// giveUpMark notes that no task waits for the newer data that the stamp on a copy's node tells about. n may be nil.
func (c *Copy) giveUpMark(n *api.Node) {
	if n != nil && n.Info.Stamps[c.Volume].Latest > c.Generation.Number {
		c.Known = max(c.Known, n.Info.Stamps[c.Volume].Latest)
	}
}

// latest returns the highest generation of a slot.
func (v *Volume) latest(slot int) (number uint64) {
	for _, c := range v.Copies {
		if c.Slot == slot {
			number = max(number, c.Generation.Number)
		}
	}
	return number
}

// MissingStamps returns the stamps that ready nodes should have and do not report, by node and volume. The stamps
// that a dispute rests on stay as they are. A rehearsal has no stamps, because its copies must not outrank the real ones.
func (r *Records) MissingStamps() map[api.NodeID]map[string]api.VolumeStamp {
	if r.snap.IsRehearsal() {
		return nil
	}
	missing := map[api.NodeID]map[string]api.VolumeStamp{}
	for name, v := range r.byName {
		for id, stamp := range r.stampsOf(v) {
			n := r.snap.Nodes[id]
			if !r.takesStamp(v, n) || reflect.DeepEqual(n.Info.Stamps[name], stamp) {
				continue
			}
			if isOfNode := slices.Equal(stamp.Slots, []int{0}); isOfNode && v.namesUnknownSlot(v.stampOn(n)) {
				continue // a global service, such as a backup tool, must not erase where a replica has its data
			}
			if r.leadsWaitingTask(v, n) {
				continue
			}
			if missing[id] == nil {
				missing[id] = map[string]api.VolumeStamp{}
			}
			missing[id][name] = stamp
		}
	}
	return missing
}

// leadsWaitingTask reports whether only a node's stamp tells a pending task where its data is. A new stamp would erase that.
func (r *Records) leadsWaitingTask(v *Volume, n *api.Node) bool {
	if !v.namesUnknownSlot(v.stampOn(n)) {
		return false
	}
	for _, t := range r.snap.Tasks {
		mounts := func(m api.Mount) bool { return m.NamedVolume() && t.Fill(m.Source, n) == v.Name }
		isWaiting := t.IsPending() && slices.ContainsFunc(t.Spec.Mounts, mounts)
		if isWaiting && v.Current(t.Slot) == nil && r.stampedFor(v, t.Slot) == n {
			return true
		}
	}
	return false
}

// namesUnknownSlot reports whether a stamp is about a replica that has no copy in the state.
func (v *Volume) namesUnknownSlot(stamp api.VolumeStamp) bool {
	return slices.ContainsFunc(stamp.Slots, func(slot int) bool {
		return slot != 0 && !slices.ContainsFunc(v.Copies, func(c Copy) bool { return c.Slot == slot })
	})
}

// takesStamp reports whether a node can stamp a volume. A stamp would hide that the node has lost the data.
func (r *Records) takesStamp(v *Volume, n *api.Node) bool {
	able := n != nil && n.State == api.NodeReady && n.Info.Stamps != nil
	return able && n.Info.HasVolume(v.Name) && r.lossOn(v, n.ID) == NoCause
}

// stampsOf returns a volume's stamps by node. Where slots share a directory, the stamp is about those that use it.
func (r *Records) stampsOf(v *Volume) map[api.NodeID]api.VolumeStamp {
	stamps := map[api.NodeID]api.VolumeStamp{}
	var disputed []int
	for _, c := range v.Copies {
		dispute := r.Dispute(v.Name, c.Slot)
		if c.Generation.Number == 0 && !c.Abandoned || dispute != nil && dispute.Unproven {
			return nil
		}
		if dispute != nil {
			disputed = append(disputed, c.Slot)
		}
		if m := r.mirrors[v.Name]; m != nil && (InDoubt(r.snap, m) || !isLeftBehind(&c, m)) {
			continue
		}
		if c.Abandoned && slices.ContainsFunc(v.Copies, func(o Copy) bool { return o.Node == c.Node && !o.Abandoned }) {
			continue
		}
		latest := c.Generation.Number
		if c.Abandoned {
			latest = v.latest(c.Slot)
		}
		if stamp, has := stamps[c.Node]; !has {
			stamps[c.Node] = api.VolumeStamp{Generation: c.Generation, Slots: []int{c.Slot}, Latest: latest}
		} else if stamp.Latest == latest && len(stamp.Slots) < api.MaxStampSlots {
			stamp.Slots = append(stamp.Slots, c.Slot)
			stamps[c.Node] = stamp
		}
	}
	// The other slots can still be moved and restored, and only their stamps tell a restored state about that.
	marked := r.markedSince(v)
	maps.DeleteFunc(stamps, func(id api.NodeID, _ api.VolumeStamp) bool {
		return slices.Contains(marked, id) || slices.ContainsFunc(disputed, func(slot int) bool { return r.tellsOfSlot(v, id, slot) })
	})
	return stamps
}

// tellsOfSlot reports whether a node's directory has to do with a slot, by the state or by its stamp.
func (r *Records) tellsOfSlot(v *Volume, id api.NodeID, slot int) bool {
	if n := r.snap.Nodes[id]; n != nil && slices.Contains(n.Info.Stamps[v.Name].Slots, slot) {
		return true
	}
	return slices.ContainsFunc(v.Copies, func(c Copy) bool { return c.Node == id && c.Slot == slot })
}

// isLeftBehind reports whether a copy is plain data that a move or a restore has replaced. Only such a copy of a mirrored
// volume gets a stamp: on the primary, the mirror is mounted over the stamp's directory.
func isLeftBehind(c *Copy, m *api.Mirror) bool {
	return c.Abandoned && !c.Left.IsZero() && c.Generation.Number != 0 && c.Node != m.Primary.Node
}

// stampOn returns the stamp that says whose data a node's directory has, and how new it is. An earlier cluster's stamp
// counts only until this cluster has a copy on that node or for these slots: it never outranks the cluster's own data.
func (v *Volume) stampOn(n *api.Node) api.VolumeStamp {
	foreign, has := n.Info.ForeignStamps[v.Name]
	supersedes := func(c Copy) bool { return c.Slot != 0 && (c.Node == n.ID || slices.Contains(foreign.Slots, c.Slot)) }
	if has && !slices.ContainsFunc(v.Copies, supersedes) {
		return foreign
	}
	return n.Info.Stamps[v.Name]
}

// stampedFor returns the node with the newest data of a slot that only stamps tell about, or nil. A restored state may
// be from before the slot's first task.
func (r *Records) stampedFor(v *Volume, slot int) (newest *api.Node) {
	for _, n := range r.snap.Nodes {
		if isStampedFor(v, n, slot) && (newest == nil ||
			cmp.Or(cmp.Compare(v.stampOn(n).Number, v.stampOn(newest).Number), cmp.Compare(newest.ID, n.ID)) > 0) {
			newest = n
		}
	}
	return newest
}

// StampedHomes returns the nodes with the newest data of replicas that only stamps tell about, sorted by ID.
func (r *Records) StampedHomes(name string) (homes []*api.Node) {
	v := r.Get(name)
	for _, id := range r.Listed(name) {
		n := r.snap.Nodes[id]
		isHome := func(slot int) bool { return v.Current(slot) == nil && r.stampedFor(v, slot) == n }
		if slices.ContainsFunc(v.stampOn(n).Slots, isHome) {
			homes = append(homes, n)
		}
	}
	return homes
}

// isStampedFor reports whether only a node's stamp says that the node has a slot's data. It does not count once a user
// has given up the node's directory.
func isStampedFor(v *Volume, n *api.Node, slot int) bool {
	stamp := v.stampOn(n)
	forgotten := func(c Copy) bool { return c.Abandoned && c.Generation.Number == 0 }
	return slot != 0 && slices.Contains(stamp.Slots, slot) && stamp.Latest == stamp.Number &&
		!slices.ContainsFunc(v.Copies, func(c Copy) bool { return c.Node == n.ID && (c.Slot == slot || forgotten(c)) })
}
