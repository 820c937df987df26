package backups

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/volume"
	"github.com/orch-dev/orch/tests/released"
)

func TestReleasedRecords(t *testing.T) {
	released.ReadRecords(t, storeRecords)
	released.ReadRecords(t, backupRecords)
	released.ReadRecords(t, statusRecords)
	released.ReadRecords(t, transferRecords)
	released.ReadRecords(t, pendingKeys)
	released.ReadRecords(t, workerLogins)
	released.ReadRecords(t, missingBackups)
	released.ReadRecords(t, stateRecords)
}

// The migration keeps every copy where it was, and lets no backup expire that the release would have kept.
func TestReleasedStatesGetRecordsOfVolumes(t *testing.T) {
	for _, name := range []string{released.Version01, released.Version02, released.Version03} {
		snap := released.Objects(t, name)
		snap.Cluster.FounderFormat = api.FormatRecords // as if the cluster had no way further back
		now := time.Now()
		before := snap.With(volume.Step(snap, now))
		if before.Cluster.VolumesRecorded {
			t.Errorf("%s: migrated before its managers were upgraded", name)
		}
		var upgrade []api.Change
		for _, n := range snap.Managers() {
			next := *n
			next.Info = n.Info.WithFeatures()
			upgrade = append(upgrade, api.Change{Node: &next})
		}
		after := before.With(upgrade)
		after = after.With(volume.Step(after, now))
		if !after.Cluster.VolumesRecorded || len(volume.Step(after, now)) > 0 {
			t.Errorf("%s: the migration has not ended", name)
		}
		want := snap.Cluster.Volumes
		if want == nil { // version 0.1 has only the tasks
			want = before.Cluster.Volumes
		}
		if diff := cmp.Diff(want, after.Cluster.Volumes); diff != "" || len(want) == 0 {
			t.Errorf("%s: copies (-released +migrated):\n%s", name, diff)
		}
		c := newCatalog(after)
		for of, backups := range c.backups {
			for _, b := range backups {
				if keep := c.records.Get(of).Keep(b); keep < c.policies[of].Keep {
					t.Errorf("%s: backup %s is kept for %v", name, b.ID, keep)
				}
			}
		}
	}
}
