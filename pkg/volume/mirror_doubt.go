package volume

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// A recovered or restored state may lack the last changes of a mirror. The notes beside the copies have them.

// InDoubt reports whether the cluster was recovered or restored since a mirror's last change. The record may then
// call a stale copy current.
func InDoubt(snap *api.Snapshot, m *api.Mirror) bool { return m.Cluster != snap.Cluster.Epoch }

// NewestCopy returns the node with the newest copy that has been shown for a mirror in doubt. It returns nil if the
// record or a note proves that this copy is stale. Certain: no other machine can have a newer one.
func NewestCopy(snap *api.Snapshot, m *api.Mirror) (node *api.Node, certain bool) {
	newest := api.MirrorCopy{}
	for _, seen := range m.Seen {
		if cmp.Or(cmp.Compare(seen.Cluster, newest.Cluster), cmp.Compare(seen.Epoch, newest.Epoch)) > 0 {
			newest = seen
		}
	}
	var holders int
	for _, n := range api.Sorted(snap.Nodes) {
		if seen := m.Seen[n.ID]; seen.Cluster == newest.Cluster && seen.Epoch == newest.Epoch && seen.Epoch >= max(m.Since, 1) {
			if holders++; seen.Whole && (node == nil || seen.Primary) {
				node = n
			}
		}
	}
	// Only the two nodes of an epoch can begin the next one, and they note that first.
	return node, node != nil && (holders > 1 || newest.Epoch == m.Since && len(Unheard(snap, m)) == 0)
}

// Unheard returns the nodes that a mirror in doubt waits for: those of its copies, also if they were removed. A mirror
// that is not made waits for all nodes.
func Unheard(snap *api.Snapshot, m *api.Mirror) (hostnames []string) {
	sides := []api.MirrorSide{m.Primary, m.Second}
	for _, n := range api.Sorted(snap.Nodes) {
		if !m.Made && n.Info.Has(api.FeatureMirrors) {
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

// SettleDoubt goes on with the newest copy if that is certain, or without one if no node has made any.
func SettleDoubt(snap *api.Snapshot, m *api.Mirror) {
	if !InDoubt(snap, m) {
		return
	}
	used := slices.ContainsFunc(api.Sorted(m.Seen), func(c api.MirrorCopy) bool { return c.Epoch > 0 })
	if node, certain := NewestCopy(snap, m); certain {
		goOnWith(snap, m, node)
	} else if !m.Made && !used && len(Unheard(snap, m)) == 0 {
		m.Cluster, m.Seen = snap.Cluster.Epoch, nil
	}
}

func goOnWith(snap *api.Snapshot, m *api.Mirror, n *api.Node) {
	epoch := m.Seen[n.ID].Epoch
	*m = api.Mirror{
		MirrorSpec: m.MirrorSpec, Stack: m.Stack, ID: m.ID, Made: true, Mounted: m.Mounted, Primary: api.MirrorSide{Node: n.ID, Hostname: n.Hostname},
		Epoch: max(m.Epoch, epoch) + 1, Since: epoch, Base: epoch, Cluster: snap.Cluster.Epoch,
	}
}

// forgetUnheard is PlanForget for a mirror in doubt: it goes on with the newest copy, although that may be stale.
// It returns no response if there is no such copy.
func forgetUnheard(snap *api.Snapshot, m api.Mirror) ([]api.Change, *api.ForgetVolumeResponse, error) {
	for _, n := range api.Sorted(snap.Nodes) {
		if _, heard := m.Seen[n.ID]; !heard && n.State == api.NodeReady && n.Info.Has(api.FeatureMirrors) {
			return nil, nil, api.Errorf(api.CodeConflict, "node %s has not yet said whether it has a copy of %s: try again in a moment", n.Hostname, m.Volume)
		}
	}
	node, _ := NewestCopy(snap, &m)
	if node == nil {
		return nil, nil, nil
	}
	res := &api.ForgetVolumeResponse{Forgotten: Unheard(snap, &m), Left: []string{node.Hostname}}
	if len(res.Forgotten) == 0 {
		res.Forgotten = []string{"other nodes"}
	}
	goOnWith(snap, &m, node)
	changes, err := api.Mirrors.Put(snap, m.Volume, &m)
	return changes, res, err
}
