package volume

import "github.com/orch-dev/orch/pkg/api"

// PlanDeleted records that a command has deleted a node's copy of a volume. The node's reports cannot tell that:
// a copy that the node has never listed may just be new. PlanDeleted changes nothing if a task has got the volume there since.
func PlanDeleted(snap *api.Snapshot, name string, node api.NodeID) []api.Change {
	for _, t := range snap.Tasks {
		isPlaced := t.NodeID == node && !t.IsPending()
		if isPlaced && t.IsActive() && Mounts(snap, t, name) {
			return nil
		}
	}
	r := Read(snap)
	r.dropCopies(r.edit(name), node)
	return r.changes()
}
