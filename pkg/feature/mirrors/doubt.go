package mirrors

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/volume"
)

// A recovered or restored state may lack the last changes of a mirror. The copies' notes have them.

// unheard returns the nodes that have not shown their copies of a mirror in doubt.
func unheard(snap *api.Snapshot, m *api.Mirror) (names []string) {
	for _, n := range api.Sorted(snap.Nodes) {
		if _, heard := m.Seen[n.ID]; !heard && n.Info.Has(api.FeatureMirrors) {
			names = append(names, n.Hostname)
		}
	}
	return names
}

// settleDoubt goes on with the newest copy, once every node has shown its own. The doubt stays if the record or a
// note proves that there was a newer copy.
func (p *planner) settleDoubt(m *api.Mirror) {
	if !volume.InDoubt(p.snap, m) || len(unheard(p.snap, m)) > 0 {
		return
	}
	var best *api.Node
	newest := m.Since
	for _, seen := range m.Seen {
		newest = max(newest, seen.Epoch)
	}
	for _, n := range api.Sorted(p.snap.Nodes) {
		seen := m.Seen[n.ID]
		if seen.Whole && seen.Epoch == newest && newest > 0 && (best == nil || seen.Primary) {
			best = n
		}
	}
	switch {
	case best != nil:
		m.Made, m.Primary, m.Since = true, sideOf(best), newest
	case m.Made || newest > 0:
		return
	}
	m.Epoch, m.Base, m.Cluster = max(m.Epoch, newest)+1, newest, p.snap.Cluster.Epoch
	m.Second, m.Current, m.Seen, m.Faults, m.Order, m.Ending = api.MirrorSide{}, false, nil, nil, "", ""
}
