package mirrors

import (
	"context"
	"errors"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// A mirror's processes outlive their daemons. So a primary whose daemon is away stays for api.DaemonPatience, unless
// its link ends. A failover would be just as safe, but it restarts the tasks and fills a copy anew.

// awaitsDaemon reports whether the primaries stay on a node that is down.
func (g *group) awaitsDaemon(id api.NodeID) bool {
	if !daemonIsAway(g.snap, id) || g.snap.Nodes[id].Availability == api.AvailabilityDrain {
		return false
	}
	for _, m := range g.members {
		replicates := volume.PhaseOfRecord(m, g.snap.Cluster.Epoch) == volume.PhaseMirrored && !volume.StatusOf(g.snap, m).Unlinked
		if m.Primary.Node != id || !replicates {
			return false
		}
	}
	return g.tasksGoOn(id)
}

// tasksGoOn reports whether each service of the group that needs a task has one that may be serving on a node.
func (g *group) tasksGoOn(id api.NodeID) bool {
	serves, waits := map[api.ServiceID]bool{}, map[api.ServiceID]bool{}
	for _, t := range g.snap.Tasks {
		if t.IsPending() {
			waits[t.ServiceID] = true
		} else if t.NodeID == id && (t.Absent() || isPlaced(t)) {
			serves[t.ServiceID] = true
		}
	}
	return !slices.ContainsFunc(g.services, func(svc *api.Service) bool { return waits[svc.ID] && !serves[svc.ID] && !svc.Spec.Mode.Job() })
}

// isAwaited reports whether a node fell silent with most others, and keeps its primaries whatever becomes of their links.
func isAwaited(snap *api.Snapshot, id api.NodeID) bool {
	n := snap.Nodes[id]
	return n != nil && n.IsAwaited()
}

func daemonIsAway(snap *api.Snapshot, id api.NodeID) bool {
	n := snap.Nodes[id]
	return n != nil && n.State == api.NodeDown && n.Absence == api.AbsenceDaemon
}

// watchesLink reports whether this node has the second copy of a primary that cannot tell the leader about its link.
func (c *localCopy) watchesLink(m *api.Mirror) bool {
	view := c.View()
	return m.Second.Node == c.Node && daemonIsAway(view, m.Primary.Node) && !volume.StatusOf(view, m).Unlinked
}

// checkLink tells the leader if the link has ended. The second copy's process ends with it.
func (c *localCopy) checkLink(ctx context.Context, m *api.Mirror) error {
	if _, err := c.Status(); !errors.Is(err, blockdev.ErrNoProcess) {
		return err
	}
	_, err := c.propose(ctx, m, volume.Proposal{Kind: volume.Unlink})
	return err
}
