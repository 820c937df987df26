package volume

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// LastWithFiles returns the last backup with files before one whose volume had none, of the same cluster and copy.
// It returns nil if the given backup has files, or if the copy is not known to have had any.
func LastWithFiles(snap *api.Snapshot, b *api.VolumeBackup) *api.VolumeBackup {
	if !b.HadNoFiles() {
		return nil
	}
	all, _ := Backups(snap) // the backups report an unreadable record
	var last *api.VolumeBackup
	for _, earlier := range slices.Backward(all[b.Volume]) {
		if earlier.Discarded || earlier.At.After(b.At) || earlier.HadNoFiles() {
			continue
		}
		if !isSameCopy(earlier, b) {
			continue
		}
		if last == nil {
			last = earlier
		}
		if earlier.Bytes > 0 { // an imported backup without a size may be empty too
			return last
		}
	}
	return nil
}

// isSameCopy reports whether two backups of a volume are of one copy. An older version's backup names no cluster.
func isSameCopy(a, b *api.VolumeBackup) bool {
	if a.Cluster != "" && b.Cluster != "" && a.Cluster != b.Cluster {
		return false
	}
	return a.Slot == b.Slot && (a.Slot != 0 || a.Node == b.Node)
}

// BackupOf returns the backup at the time of LastBackup, or nil if there is none.
func (r *Records) BackupOf(c *Copy) *api.VolumeBackup {
	at := r.LastBackup(c)
	all, _ := Backups(r.snap)
	for _, b := range slices.Backward(all[c.Volume]) {
		if b.At.Equal(at) && !b.Discarded {
			return b
		}
	}
	return nil
}
