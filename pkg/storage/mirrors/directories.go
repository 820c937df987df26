package mirrors

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// MariaDB logs the creation of a table, but does not flush the table's new file. If only the log survives a failover, it
// refuses to start. So its mirror writes each change of a directory at once, also with `flush: self`. For other
// programs, that would take away most of what `self` gains.

// syncedDirectories has a record for each such mirror, because nodes do not know the images of services.
var syncedDirectories = api.RecordKind[struct{}]{Name: "mirror with synced directories", Shared: true}

// planSyncedDirectories keeps these records in line with the mirrors' services.
func (p *planner) planSyncedDirectories() (changes []api.Change) {
	for _, name := range api.SortedKeys(syncedDirectories.Encoded(p.snap)) {
		if !p.needsSyncedDirectories(name) {
			changes = append(changes, syncedDirectories.Delete(p.snap, name)...)
		}
	}
	for _, name := range api.SortedKeys(p.mirrors) {
		if p.needsSyncedDirectories(name) {
			put, _ := syncedDirectories.Put(p.snap, name, &struct{}{}) // a newer version's record stays as it is
			changes = append(changes, put...)
		}
	}
	return changes
}

func (p *planner) needsSyncedDirectories(volume string) bool {
	m := p.mirrors[volume]
	if m == nil || !m.SelfFlush {
		return false
	}
	if len(p.users[volume]) == 0 { // the stack may return, and its deploy does not mount the mirror again
		return syncsDirectories(p.snap, volume)
	}
	return slices.ContainsFunc(p.users[volume], func(svc *api.Service) bool {
		server := database.Recognize(&svc.Spec.Task)
		return server.Product == database.MySQL && server.IsOn(volume)
	})
}

// syncsDirectories reports whether the next mount of a mirror writes the changes of directories at once.
func syncsDirectories(view *api.Snapshot, volume string) bool {
	return syncedDirectories.Encoded(view)[volume] != nil
}
