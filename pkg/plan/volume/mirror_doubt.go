package volume

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// A recovered or restored state may lack the last changes of a mirror. The notes beside the copies have them.

// InDoubt reports whether the cluster was recovered or restored since a mirror's last change. The record may then
// call a stale copy current.
func InDoubt(snap *api.Snapshot, m *api.Mirror) bool { return PhaseOf(snap, m) == PhaseInDoubt }

// NewestCopy returns the node with the newest copy that has been shown for a mirror in doubt. It returns nil if the
// record or a note proves that this copy is stale. Certain: no other machine can have a newer one.
func NewestCopy(snap *api.Snapshot, m *api.Mirror) (node *api.Node, certain bool) {
	newest := newestNote(m)
	if newest.Epoch < max(m.Since, 1) {
		return nil, false
	}
	holders := map[string]bool{} // by hostname: a machine that has joined again shows its copy under two IDs
	for _, n := range api.Sorted(snap.Nodes) {
		seen := m.Seen[n.ID]
		if compareNotes(seen, newest) != 0 {
			continue
		}
		holders[n.Hostname] = true
		if seen.Whole && (node == nil || seen.Primary) {
			node = n
		}
	}
	// Only the two nodes of an epoch can begin the next one, and they note that first.
	bothHaveShown := len(holders) > 1
	recordIsNewest := newest.Epoch == m.Since && len(Unheard(snap, m)) == 0 && len(Emptied(m)) == 0
	return node, node != nil && (bothHaveShown || recordIsNewest)
}

// newestNote returns the newest of the notes that nodes have shown. It is zero if there is none.
func newestNote(m *api.Mirror) (newest api.MirrorCopy) {
	for _, seen := range m.Seen {
		if compareNotes(seen, newest) > 0 {
			newest = seen
		}
	}
	return newest
}

// compareNotes orders notes by age, the oldest first.
func compareNotes(a, b api.MirrorCopy) int {
	return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Epoch, b.Epoch))
}

// Unheard returns the nodes that a mirror in doubt waits for: those of its copies, also if they were removed. A mirror
// that is not made waits for all nodes.
func Unheard(snap *api.Snapshot, m *api.Mirror) (hostnames []string) {
	sides := []api.MirrorSide{m.Primary, m.Second}
	if !m.Made {
		for _, n := range api.Sorted(snap.Nodes) {
			sides = append(sides, api.MirrorSide{Node: n.ID, Hostname: n.Hostname})
		}
	}
	for _, side := range sides {
		if _, heard := m.Seen[side.Node]; !heard && side.Node != "" && !slices.Contains(hostnames, side.Hostname) {
			hostnames = append(hostnames, side.Hostname)
		}
	}
	return hostnames
}

// Emptied returns the sides of a mirror in doubt that have answered without a copy. Such a copy may have gone on alone
// before it was lost, so the answer proves nothing about the other one.
func Emptied(m *api.Mirror) (hostnames []string) {
	for _, side := range []api.MirrorSide{m.Primary, m.Second} {
		if seen, heard := m.Seen[side.Node]; heard && m.Made && seen.ID != m.ID {
			hostnames = append(hostnames, side.Hostname)
		}
	}
	return hostnames
}

// AfterDoubt returns the record that ends a mirror's doubt, or m if the doubt cannot end yet. The mirror goes on with
// the newest copy if that is certain, or without one if no node has made any.
func AfterDoubt(snap *api.Snapshot, m api.Mirror) api.Mirror {
	if !InDoubt(snap, &m) {
		return m
	}
	if node, certain := NewestCopy(snap, &m); certain {
		return withPrimary(snap, &m, node)
	}
	wasMade := m.Made || slices.ContainsFunc(api.Sorted(m.Seen), func(c api.MirrorCopy) bool { return c.Epoch > 0 })
	if !wasMade && len(Unheard(snap, &m)) == 0 {
		m.Cluster = snap.Cluster.Epoch
		m.Seen = nil
	}
	return m
}

// withPrimary returns the record of a mirror in doubt that goes on with the copy of one node.
func withPrimary(snap *api.Snapshot, m *api.Mirror, n *api.Node) api.Mirror {
	epoch := m.Seen[n.ID].Epoch
	return api.Mirror{
		MirrorSpec: m.MirrorSpec, Stack: m.Stack, ID: m.ID, Made: true, Mounted: m.Mounted, Primary: api.MirrorSide{Node: n.ID, Hostname: n.Hostname},
		Epoch: max(m.Epoch, epoch) + 1, Since: epoch, Base: epoch, Cluster: snap.Cluster.Epoch,
	}
}

// forgetUnheard is PlanForget for a mirror in doubt: it goes on with the newest copy, although that may be stale.
// It returns no response if there is no such copy.
func forgetUnheard(snap *api.Snapshot, m api.Mirror) ([]api.Change, *api.ForgetVolumeResponse, error) {
	for _, n := range api.Sorted(snap.Nodes) {
		if _, heard := m.Seen[n.ID]; !heard && n.State == api.NodeReady {
			return nil, nil, api.Errorf(api.CodeConflict, "node %s has not yet said whether it has a copy of %s: try again in a moment", n.Hostname, m.Volume)
		}
	}
	node, _ := NewestCopy(snap, &m)
	if node == nil {
		return nil, nil, nil
	}
	res := &api.ForgetVolumeResponse{Forgotten: append(Unheard(snap, &m), Emptied(&m)...), Left: []string{node.Hostname}}
	if len(res.Forgotten) == 0 {
		res.Forgotten = []string{"other nodes"}
	}
	m = withPrimary(snap, &m, node)
	changes, err := api.Mirrors.Put(snap, m.Volume, &m)
	return changes, res, err
}
