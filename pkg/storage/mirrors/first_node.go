package mirrors

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The scheduler knows nothing of the nodes' disks. So a new mirror learns from its first node whether it fits there.
// If it does not, a mirror without data goes on to the node that its group would switch to.

// hasNoData reports whether a mirror is not made, and no node has a volume from which it could get files.
func (p *planner) hasNoData(m *api.Mirror) bool {
	if volume.PhaseOf(p.snap, m) != volume.PhaseNew || p.records.Transfer(m.Volume) != nil || p.plainHome(m.Volume) != nil {
		return false
	}
	return !slices.ContainsFunc(api.Sorted(p.snap.Nodes), func(n *api.Node) bool { return n.Info.HasVolume(m.Volume) })
}

// seeksNode reports whether a mirror could not be made on its first node, and may begin on any other.
func (p *planner) seeksNode(m *api.Mirror) bool {
	return volume.HasFailed(m, m.Primary.Node) && p.hasNoData(m)
}

// whyNotMade says why the primary could not make the first copy, and what to do.
func (g *group) whyNotMade(m *api.Mirror) (why, do string) {
	why = "it cannot be made on " + m.Primary.Hostname + ": " + m.Faults[m.Primary.Node].Why
	for _, n := range api.Sorted(g.snap.Nodes) {
		if n.ID != m.Primary.Node && volume.HasFailed(m, n.ID) {
			why += fmt.Sprintf(". Nor on %s: %s", n.Hostname, m.Faults[n.ID].Why)
		}
	}
	otherSize := "deploy with an x-orch.size that holds the data and fits the disk"
	if g.hasNoData(m) {
		otherSize = "lower x-orch.size if the disk is too small"
	}
	return why, fmt.Sprintf("fix that on %s, or %s. Or go on with a plain volume: `orch volume unmirror %s`", m.Primary.Hostname, otherSize, shell.Word(m.Volume))
}
