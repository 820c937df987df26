package backups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// Another cluster goes on making backups after `orch volume store create` has imported them. So the restore of its
// stack lists the store again, and imports the backups that it reads.

// findForeignBackups returns the backups without a record that other clusters have made. It reads only the stores that
// are known to have such backups, and none unless req needs them. req may be nil.
func (s *server) findForeignBackups(ctx context.Context, req *api.StackRestore) (found []*api.VolumeBackup, _ error) {
	snap := s.Replica.Snapshot()
	if req == nil || isLocal(snap, req) {
		return nil, nil
	}
	stores, err := storeRecords.All(snap)
	if err != nil {
		return nil, err
	}
	c := newCatalog(snap)
	known, err := backupsOf(snap, c.isForeign)
	if err != nil {
		return nil, err
	}
	for _, st := range api.Sorted(stores) {
		if !st.Borrowed && !slices.ContainsFunc(known, func(b *api.VolumeBackup) bool { return b.Store == st.Access.Name }) {
			continue
		}
		listed, err := s.snapshotsOf(ctx, st)
		if err != nil {
			return nil, storeError(fmt.Errorf("list the backups in store %s: %w", st.Access.Name, err))
		}
		unknown, err := unknownBackups(snap, s.Timestamp(), st, listed)
		if err != nil {
			return nil, err
		}
		found = append(found, slices.DeleteFunc(unknown, func(b *api.VolumeBackup) bool { return !c.isForeign(b) })...)
	}
	return found, nil
}

func (s *server) snapshotsOf(ctx context.Context, st *store) ([]restic.Snapshot, error) {
	release, err := s.locks.share(ctx, st.Access.Name)
	if err != nil {
		return nil, err
	}
	defer release()
	repo, err := s.cfg.Open(st.Access, 0)
	if err != nil {
		return nil, err
	}
	defer repo.Close()
	return repo.Snapshots(ctx)
}

// prepareWith is prepare with further backups to choose from. Its changes import those that the transfer reads.
func prepareWith(found []*api.VolumeBackup, snap *api.Snapshot, req *api.TransferRequest, id string, now time.Time) (*api.Transfer, []api.Change, error) {
	if len(found) == 0 {
		return prepare(snap, req, id, now)
	}
	imports, err := planBackups(snap, found)
	if err != nil {
		return nil, nil, err
	}
	t, changes, err := prepare(snap.With(imports), req, id, now)
	if err != nil || len(changes) == 0 {
		return t, nil, err
	}
	imports = slices.DeleteFunc(imports, func(c api.Change) bool {
		return !slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool { return v.Backup != nil && v.Backup.ID == c.Record.ID })
	})
	return t, append(imports, changes...), nil
}
