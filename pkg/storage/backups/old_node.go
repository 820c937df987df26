package backups

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// unsavedWarnings names the volumes whose backups may lack writes, because a node of 0.6.0 does not ask Redis to save.
// A refusal would leave these volumes without any backup during an upgrade.
func unsavedWarnings(snap *api.Snapshot, req *api.TakeRequest, id api.NodeID) (warnings []string) {
	node := snap.Nodes[id]
	if node == nil || node.Info.Speaks() >= api.ThisProtocol {
		return nil
	}
	for _, v := range req.Volumes {
		for _, t := range tasksWith(snap, v.Name, id) {
			if v.Dump == nil && database.MayKeepWritesInMemory(&t.Spec) {
				warnings = append(warnings, fmt.Sprintf("volume %s: the backup may lack the last writes of %s, because orch %s does not ask Redis to save: upgrade node %s",
					v.Name, t.ServiceName, api.OldestRelease, node.Hostname))
			}
		}
	}
	return warnings
}
