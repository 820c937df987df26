package volume

import (
	"maps"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Versions before 0.4 have only Cluster.Volumes and the services' policies. Read makes the records from these until
// the leader stores the records.

// Migrate stores the records of a state that has none.
func Migrate(snap *api.Snapshot) []api.Change {
	if snap.Cluster.VolumesRecorded {
		return nil
	}
	return PlanRecord(snap)
}

// firstGeneration is the generation of data that is older than its record.
var firstGeneration = api.Generation{Number: 1}

// readCluster takes the copies from Cluster.Volumes. Records may be stored too, from before the term of a leader of 0.3.
// They still describe the copies that this leader has not changed.
func (r *Records) readCluster() {
	for name, stored := range r.stored {
		v := stored[0].clone()
		v.Copies = slices.DeleteFunc(v.Copies, func(c Copy) bool { return c.Slot != 0 })
		r.byName[name] = v
	}
	if r.snap.Cluster == nil {
		return
	}
	for _, listed := range r.snap.Cluster.Volumes {
		c := Copy{VolumeCopy: listed}
		if stored := r.stored[listed.Volume]; stored != nil {
			if known := stored[0].find(c.Node, c.Slot); known != nil && (c.Abandoned || !known.Abandoned) {
				c.Content, c.Left = known.Content, known.Left
			}
		}
		v := r.edit(listed.Volume)
		v.Copies = append(v.Copies, c)
	}
}

// finishMigration gives existing data the first generation. Existing backups get the longest keep of their volume's
// policies.
func (r *Records) finishMigration() {
	for name, v := range r.byName {
		for i, c := range v.Copies {
			if r.stored[name] == nil || hasFirstGeneration(r.stored[name][0], c) {
				v.Copies[i].Generation = firstGeneration
			}
		}
	}
	backups, _ := Backups(r.snap) // the backups report an unreadable record
	if len(backups) == 0 {
		return
	}
	wanted := policiesOf(r.snap, maps.Values(r.snap.Services))
	for name, list := range backups {
		if !slices.ContainsFunc(list, func(b *api.VolumeBackup) bool { return b.Keep == 0 && !b.Imported }) {
			continue
		}
		keep := Forever
		if len(wanted[name]) > 0 {
			keep = slices.MaxFunc(wanted[name], byKeep).Keep
		}
		r.edit(name).promise(keep)
	}
}

// hasFirstGeneration reports whether a stored record has a copy with the first generation. A change of leader may have
// interrupted the migration after that record.
func hasFirstGeneration(stored *Volume, c Copy) bool {
	known := stored.find(c.Node, c.Slot)
	return known != nil && known.Generation == firstGeneration
}
