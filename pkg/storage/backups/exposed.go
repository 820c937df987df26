package backups

import (
	"fmt"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// exposed returns the step for the stores' logins and keys after a break-in. No record says which stores a worker has
// used in the past, so it names them all.
func exposed(snap *api.Snapshot, role api.Role) []string {
	names := strings.Join(api.SortedKeys(storeRecords.Encoded(snap)), ", ")
	if names == "" {
		return nil
	}
	known := "The node had the logins and keys of the stores " + names
	if role == api.RoleWorker {
		known = fmt.Sprintf("The node had a login and the key of each store in which it has backed up or restored a volume (of %s)", names)
	}
	return []string{known + ". Revoke these logins at the servers, and give new ones with `orch volume store update`. " +
		"A key cannot be replaced: add a store with a new repository, and name it in the backup policies. " +
		"Restore only backups from before the break-in (`orch volume restore --at TIME`)"}
}
