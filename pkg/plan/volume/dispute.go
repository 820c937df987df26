package volume

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// A restored or recovered state may be older than a volume's data. The nodes' reports tell about that data, and also
// about the data of an earlier cluster on the same machines.

// isRestored reports whether the cluster was ever restored or recovered.
func (r *Records) isRestored() bool { return r.snap.Cluster != nil && r.snap.Cluster.Epoch != 0 }

// mayKnowMore reports whether a node's stamps may tell of moves and restores that the state lacks. A state that was never
// restored has all of them, so a worker's stamp then says nothing about the copies of other nodes.
func (r *Records) mayKnowMore(n *api.Node) bool { return r.isRestored() || n.Role == api.RoleManager }

// Dispute says that a slot's data was moved or restored after the time of the cluster's state. Its tasks wait until a
// user chooses a copy, because tasks may have written to both since.
type Dispute struct {
	// Newer has the newer data. It is nil if only the stamp of the replaced copy tells about that data.
	Newer *api.Node
	// Unproven: no stamp tells of the newer data, so Newer or Retired may also be a leftover.
	Unproven bool
	// Retired has the newer data if that has gone into a mirror. Newer is then nil.
	Retired *RetiredCopy
}

// Dispute returns the dispute about a replica's current copy, or nil.
func (r *Records) Dispute(name string, slot int) (dispute *Dispute) {
	v := r.Get(name)
	c := v.Current(slot)
	hasGeneration := slot != 0 && c != nil && c.Generation.Number != 0
	if !hasGeneration || r.IsMirrored(name) || r.IsCache(name) {
		return nil
	}
	if n := r.stampedFor(v, slot); n != nil && r.isRestored() && !c.wasSeen() {
		return &Dispute{Newer: n} // the slot's first task had its node before n was heard, and has made no volume yet
	}
	latest := max(v.latest(slot), c.Known)
	var admitted uint64 // the newest generation that the copy's own node has heard of
	if own := r.snap.Nodes[c.Node]; own != nil {
		admitted = own.Info.Stamps[name].Latest
	}
	for _, n := range r.snap.Nodes {
		stamp := n.Info.Stamps[name]
		if stamp.Latest > admitted && !r.mayKnowMore(n) {
			continue
		}
		if stamp.Latest < latest || stamp.Latest == latest && dispute == nil || !slices.Contains(stamp.Slots, slot) {
			continue
		}
		if stamp.Latest > latest {
			dispute, latest = &Dispute{}, stamp.Latest
		}
		if stamp.Number == latest {
			dispute.Newer = n
		}
	}
	if dispute == nil {
		return cmp.Or(r.disputeWithoutStamps(c), r.disputeWithRetired(c))
	}
	if dispute.Newer == nil {
		dispute.Retired = retiredSince(r.Retired(name), latest)
	}
	return dispute
}

// IsOutdated reports whether the nodes' reports tell of newer data for a slot than its copy on a node. The copy then has
// a dispute, or its directory was given to other slots.
func (r *Records) IsOutdated(name string, slot int, node api.NodeID) bool {
	if r.Dispute(name, slot) != nil {
		return true
	}
	c := r.Get(name).find(node, slot)
	isGivenUp := c != nil && c.Abandoned && !r.IsMirrored(name)
	return r.isRestored() && isGivenUp && r.Elsewhere(name, slot, node) != ""
}

// disputeWithRetired is Dispute for data that has gone into a mirror while the node of its plain copy was away. A mirror
// has no stamps, so its retired copy is the only trace.
func (r *Records) disputeWithRetired(c *Copy) *Dispute {
	if !c.Used.IsBeforeGroupOf(r.snap.Index) || r.lossOn(r.Get(c.Volume), c.Node) != NoCause {
		return nil
	}
	retired := retiredSince(slices.Concat(r.Retired(c.Volume), r.setAsideFrom(c)), c.Generation.Number)
	if retired == nil || !r.isNews(retired) || !r.mayHaveMoved(c) {
		return nil
	}
	return &Dispute{Retired: retired, Unproven: true}
}

// disputeWithoutStamps is Dispute for a restored state of version 0.3, whose moves left no stamps. The only trace of
// such a move is a copy that the state does not know.
func (r *Records) disputeWithoutStamps(c *Copy) *Dispute {
	if c.Generation != firstGeneration || c.Stamped || !c.Used.IsBeforeGroupOf(r.snap.Index) {
		return nil
	}
	for _, id := range r.Listed(c.Volume) {
		n := r.snap.Nodes[id]
		if _, stamped := n.Info.Stamps[c.Volume]; !stamped && r.mayHaveMoved(c) {
			return &Dispute{Newer: n, Unproven: true}
		}
	}
	return nil
}

// mayHaveMoved returns false for a plug-in's volume, and for a copy whose task still runs: a move would have stopped it.
func (r *Records) mayHaveMoved(c *Copy) bool {
	for _, t := range r.snap.Tasks {
		for _, m := range t.Spec.Mounts {
			if t.Slot != c.Slot || t.Fill(m.Source, nil) != c.Volume {
				continue
			}
			runs := t.NodeID == c.Node && t.IsRunning() && IsReady(r.snap, c.Node)
			if runs || cmp.Or(api.DriverName(m.Driver), "local") != "local" {
				return false
			}
		}
	}
	return true
}

// anyDisputed reports whether one of a volume's slots has a dispute. The scheduler asks for each new replica, so the
// answer is kept.
func (r *Records) anyDisputed(v *Volume) bool {
	if _, known := r.disputed[v.Name]; !known {
		r.disputed[v.Name] = slices.ContainsFunc(v.Copies, func(c Copy) bool { return r.Dispute(v.Name, c.Slot) != nil })
	}
	return r.disputed[v.Name]
}

// slotsWithUnknownData returns the slots whose data the state lacks, and that only the stamp of a replaced copy
// tells about. No task starts anew until a node lists that data, or a user forgets the volume: it could erase that stamp.
func (r *Records) slotsWithUnknownData(v *Volume) (slots []int) {
	for _, id := range slices.Concat(r.Listed(v.Name), r.markedSince(v)) {
		n := r.snap.Nodes[id]
		if _, own := n.Info.Stamps[v.Name]; own && !r.isRestored() { // the state knows all that this cluster has done
			continue
		}
		stamp := v.stampOn(n)
		isReplaced := stamp.Latest > stamp.Number
		for _, slot := range stamp.Slots {
			if isReplaced && stamp.Latest > v.latest(slot) && !r.isReported(v, slot, stamp.Latest) {
				slots = append(slots, slot)
			}
		}
	}
	return slots
}

// markedSince returns the nodes with only abandoned copies whose stamps tell of a successor that a restored state lacks.
func (r *Records) markedSince(v *Volume) (nodes []api.NodeID) {
	if !r.isRestored() || r.IsMirrored(v.Name) {
		return nil
	}
	for _, c := range v.Copies {
		n := r.snap.Nodes[c.Node]
		if n == nil || slices.Contains(nodes, n.ID) {
			continue
		}
		stamp := n.Info.Stamps[v.Name]
		knows := func(o Copy) bool {
			return o.Node == n.ID && (!o.Abandoned || max(o.Known, v.latest(o.Slot)) >= stamp.Latest)
		}
		if stamp.Latest > stamp.Number && !slices.ContainsFunc(v.Copies, knows) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// Unheard returns a ready node that has not listed its volumes since the cluster was restored or recovered, or nil. It
// may have data that the state lacks. The wait ends with the node's report or its lease, or when its engine counts as silent.
func (r *Records) Unheard() *api.Node {
	if !r.isRestored() {
		return nil
	}
	for _, n := range api.Sorted(r.snap.Nodes) {
		if n.State == api.NodeReady && n.Info.EngineVersion == "" && !n.Info.EngineSilent {
			return n
		}
	}
	return nil
}

// isReported reports whether a node has a slot's data in this generation, or in a later one.
func (r *Records) isReported(v *Volume, slot int, generation uint64) bool {
	for _, n := range r.snap.Nodes {
		stamp := v.stampOn(n)
		if stamp.Number == generation || stamp.Number > generation && slices.Contains(stamp.Slots, slot) {
			return true
		}
	}
	return false
}
