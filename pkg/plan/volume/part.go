package volume

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// UsedBy returns the volumes in whose stored records each service has a copy. A service stays there after it has
// stopped mounting the volume.
func UsedBy(snap *api.Snapshot) map[api.ServiceID][]string {
	stored, _ := storedVolumes.Of(snap) // without readable records, no copy has services
	used := make(map[api.ServiceID][]string, len(stored))
	for name, versions := range stored {
		for _, c := range versions[0].Copies {
			for _, id := range c.Services {
				used[id] = append(used[id], name)
			}
		}
	}
	return used
}

// Managed returns the volumes for which the leader may stop tasks: those with a mirror, a hold, an import, or a running transfer.
func Managed(snap *api.Snapshot) []string {
	names := slices.Concat(api.SortedKeys(api.Mirrors.Encoded(snap)), api.SortedKeys(api.VolumeHolds.Encoded(snap)), api.SortedKeys(api.VolumeImports.Encoded(snap)))
	for _, t := range runningTransfers(snap) {
		for _, v := range t.Volumes {
			names = append(names, v.Name, v.Staged, v.Kept)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// Without returns a state without the records of these volumes. It is for a rehearsal in which no task has them.
func Without(snap *api.Snapshot, names []string) *api.Snapshot {
	var changes []api.Change
	for _, name := range names {
		changes = append(changes, volumeRecords.Delete(snap, name)...)
	}
	return snap.With(changes)
}
