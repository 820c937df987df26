package backups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// missingBackups has the records of backups that have vanished from their stores before their time, by ID. No restore
// chooses such a backup. Its record moves back to backupRecords if the snapshot returns.
var missingBackups = api.RecordKind[api.VolumeBackup]{Name: "missing backup"}

// missingRecheck is how often the leader looks for the missing backups of a store.
const missingRecheck = time.Minute

// missingFrom returns the missing backups of a store, oldest first.
func missingFrom(snap *api.Snapshot, store string) (missing []*api.VolumeBackup) {
	for id := range missingBackups.Encoded(snap) {
		if b, _ := missingBackups.Get(snap, id); b != nil && b.Store == store { // an unreadable record names no store
			missing = append(missing, b)
		}
	}
	slices.SortFunc(missing, volume.CompareBackups)
	return missing
}

// hasMissing reports whether a store has missing backups. It reads fewer records than missingFrom.
func hasMissing(snap *api.Snapshot, store string) bool {
	for id := range missingBackups.Encoded(snap) {
		if b, _ := missingBackups.Get(snap, id); b != nil && b.Store == store {
			return true
		}
	}
	return false
}

// summarize describes some backups, which are sorted oldest first.
func summarize(backups []*api.VolumeBackup) string {
	const named = 3
	volumes := slices.Compact(slices.Sorted(slices.Values(mapped(backups, func(b *api.VolumeBackup) string { return b.Volume }))))
	names := strings.Join(volumes[:min(len(volumes), named)], ", ")
	if len(volumes) > named {
		names += " and more volumes"
	}
	return fmt.Sprintf("%s of %s (the newest from %s)", overview.Counted(len(backups), "backup"), names, utcDate(backups[len(backups)-1].At))
}

func describeMissing(store string, missing []*api.VolumeBackup) (why, do string) {
	why = fmt.Sprintf("the repository has lost %s, which had not expired. No expired backup is deleted meanwhile", summarize(missing))
	do = fmt.Sprintf("find out who has deleted them. Bring the repository's files back from the server's old versions, and orch lists the backups again. "+
		"Or give them up with `orch volume store update %s --forget-missing`", shell.Word(store))
	return why, do
}

// noteMissing compares a store's records with its snapshots, and reports whether backups are missing then. All
// records of listed are older than found.
func (s *server) noteMissing(ctx context.Context, st *store, listed *api.Snapshot, found []restic.Snapshot) (bool, error) {
	if err := s.relistReturned(ctx, st.Access.Name, found); err != nil {
		return false, err
	}
	r, err := newRetention(s.Replica.Snapshot(), st, s.Now())
	if err != nil {
		return false, err
	}
	vanished := r.vanished(listed, found)
	if len(vanished) > 0 {
		s.Log.Warn("backups have vanished from their store", "store", st.Access.Name, "backups", summarize(vanished))
	}
	err = commitInBatches(volume.WithConsent(ctx), s, vanished, func(snap *api.Snapshot, some []*api.VolumeBackup) ([]api.Change, error) {
		return planMissing(snap, st, some)
	})
	return hasMissing(s.Replica.Snapshot(), st.Access.Name), err
}

// vanished returns the backups of listed that the store lacks, although they were to stay.
func (r *retention) vanished(listed *api.Snapshot, found []restic.Snapshot) []*api.VolumeBackup {
	exists := idsOf(found)
	return slices.DeleteFunc(slices.Clone(r.backups), func(b *api.VolumeBackup) bool {
		return exists[b.ID] || r.goes[b.ID] || backupRecords.Encoded(listed)[b.ID] == nil
	})
}

// planMissing takes vanished backups off the list. Those of another cluster are not missed, because that cluster
// deletes them when they expire there.
func planMissing(snap *api.Snapshot, read *store, vanished []*api.VolumeBackup) ([]api.Change, error) {
	st, err := findStore(snap, read.Access.Name)
	if err != nil {
		return nil, err
	}
	if st.Access.Repository != read.Access.Repository {
		return nil, api.Errorf(api.CodeConflict, "store %s has got another address meanwhile", st.Access.Name)
	}
	changes, errList := planUnlist(snap, mapped(vanished, func(b *api.VolumeBackup) string { return b.ID }))
	missed, err := planEach(vanished, func(b *api.VolumeBackup) ([]api.Change, error) {
		isForeign := b.Imported && b.Cluster != snap.Cluster.ID
		if isForeign || b.Discarded || backupRecords.Encoded(snap)[b.ID] == nil {
			return nil, nil
		}
		return missingBackups.Put(snap, b.ID, b)
	})
	return append(changes, missed...), cmp.Or(errList, err)
}

// relistReturned lists the missing backups again whose snapshots are back.
func (s *server) relistReturned(ctx context.Context, store string, found []restic.Snapshot) error {
	exists := idsOf(found)
	returned := slices.DeleteFunc(missingFrom(s.Replica.Snapshot(), store), func(b *api.VolumeBackup) bool { return !exists[b.ID] })
	return commitInBatches(volume.WithConsent(ctx), s, returned, func(snap *api.Snapshot, some []*api.VolumeBackup) ([]api.Change, error) {
		return planEach(some, func(b *api.VolumeBackup) ([]api.Change, error) {
			changes := missingBackups.Delete(snap, b.ID)
			if len(changes) == 0 || backupRecords.Encoded(snap)[b.ID] != nil { // given up or imported meanwhile
				return changes, nil
			}
			put, err := backupRecords.Put(snap, b.ID, b)
			return append(changes, put...), err
		})
	})
}

// forgetMissing gives up the backups that are still missing from a store.
func (s *server) forgetMissing(ctx context.Context, repo work.Repository, store string) error {
	found, err := repo.Snapshots(ctx)
	if err != nil {
		return storeError(err)
	}
	if err := s.relistReturned(ctx, store, found); err != nil {
		return err
	}
	return commitInBatches(ctx, s, missingFrom(s.Replica.Snapshot(), store), func(snap *api.Snapshot, some []*api.VolumeBackup) ([]api.Change, error) {
		return slices.Concat(mapped(some, func(b *api.VolumeBackup) []api.Change { return missingBackups.Delete(snap, b.ID) })...), nil
	})
}
