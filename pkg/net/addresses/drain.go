package addresses

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A drained holder hands its addresses over after its tasks have moved. A flow of UDP that begins during a handover
// keeps its task only if both holders choose the same task, and each moving task changes that choice.
const (
	calmTime   = 500 * time.Millisecond // for all nodes to apply the last change
	drainLimit = 10 * time.Second       // tasks may be slow, or find no other node
)

// drain follows the drain of this node.
type drain struct {
	began, busy time.Time // busy: when tasks were last seen moving
}

// delays reports whether the node is drained, but should keep its addresses for now.
func (d *drain) delays(view *api.Snapshot, self api.NodeID, now time.Time) bool {
	if view == nil || view.Nodes[self] == nil || view.Nodes[self].Availability != api.AvailabilityDrain {
		*d = drain{}
		return false
	}
	switch {
	case d.began.IsZero():
		d.began, d.busy = now, now
	case now.Sub(d.busy) >= calmTime || now.Sub(d.began) >= drainLimit: // final
		return false
	case tasksMove(view, self):
		d.busy = now
	}
	return true
}

// tasksMove reports whether a task of the node still gets new connections, or a task is about to get its first.
func tasksMove(view *api.Snapshot, node api.NodeID) bool {
	for _, t := range view.Tasks {
		ready := t.IsReady()
		if ready && t.NodeID == node || !ready && t.IsWanted() && t.NodeID != "" && t.IsLive() {
			return true
		}
	}
	return false
}
