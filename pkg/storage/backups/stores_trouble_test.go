package backups

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/tests/stores"
)

// Backups stay listed while a full store cannot delete them, and the advice fits how full it is.
func TestFullStore(t *testing.T) {
	t.Parallel()
	s, ctx := newLeader(t, "c"), t.Context()
	disk := stores.Mount(t, "ext4", 24<<20)
	stores.Fill(t, disk)
	access := api.StoreAccess{Name: "small", StoreLocation: api.StoreLocation{Repository: disk}, Password: stores.Password}
	checked(s.Replica.Commit(ctx, checked(storeRecords.Put(s.Replica.Snapshot(), "small", &store{Access: access}))(t)))(t)
	small := func() *store { return checked(findStore(s.Replica.Snapshot(), "small"))(t) }
	repo := checked(s.cfg.Open(small().Access, 0))(t)
	defer repo.Close()
	backUp := func() error {
		content := make([]byte, 5<<20)
		rand.Read(content)
		made, err := repo.BackupStream(ctx, restic.DumpFile, bytes.NewReader(content), restic.Backup{Tags: backupTags("c", "data"), Host: "n1"})
		if err != nil {
			return err
		}
		b := &api.VolumeBackup{ID: made.ID, Volume: "data", Store: "small", Slot: 1, At: s.Timestamp(), Cluster: "c", Keep: volume.Forever}
		_, err = s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) { return backupRecords.Put(snap, b.ID, b) })
		return err
	}
	err := backUp()
	for err == nil {
		err = backUp()
	}
	wantRefusal(t, err, "`orch volume expire VOLUME --keep TIME`")
	made := api.SortedKeys(backupRecords.Encoded(s.Replica.Snapshot()))

	other := checked(os.Create(filepath.Join(disk, "other")))(t)
	for err = nil; err == nil; {
		_, err = other.Write(make([]byte, 1024))
	}
	checked(0, other.Close())(t)
	checked(s.expire(ctx, &api.ExpireRequest{Volume: "data", Keep: 1}))(t)
	s.prune(ctx, small())
	if diff := cmp.Diff(made, api.SortedKeys(backupRecords.Encoded(s.Replica.Snapshot()))); diff != "" {
		t.Errorf("records (-with data +left):\n%s", diff)
	}
	wantRefusal(t, api.Errorf(api.CodeConflict, "%s", small().Prune.Error), "restic cannot even delete backups")

	checked(0, os.Remove(other.Name()))(t)
	s.prune(ctx, small())
	if left := backupRecords.Encoded(s.Replica.Snapshot()); len(left) != 1 || small().Prune.Failures > 0 {
		t.Errorf("%d backups are left: %s", len(left), small().Prune.Error)
	}
	checked(0, backUp())(t)
}

func TestOutdatedCopyOfAStore(t *testing.T) {
	t.Parallel()
	s, ctx := newLeader(t, "c"), t.Context()
	present, outdated := stores.Directory(t), stores.Directory(t)
	present.Name = "disk"
	repo := checked(s.cfg.Open(present, 0))(t)
	defer repo.Close()
	st := &store{Access: present, RepositoryID: checked(repo.ID(ctx))(t)}
	made := checked(repo.BackupStream(ctx, restic.DumpFile, bytes.NewReader([]byte("rows")), restic.Backup{Tags: backupTags("c", "data")}))(t)
	snap := s.Replica.Snapshot()
	checked(s.Replica.Commit(ctx, append(checked(storeRecords.Put(snap, "disk", st))(t),
		checked(backupRecords.Put(snap, made.ID, &api.VolumeBackup{ID: made.ID, Volume: "data", Store: "disk"}))(t)...)))(t)

	req := &api.UpdateStoreRequest{Name: "disk", StoreLocation: outdated.StoreLocation}
	_, err := s.updateStore(ctx, req)
	wantRefusal(t, err, "lacks 1 of the store's backups: copy the repository")
	checked(0, os.RemoveAll(present.Repository))(t)
	checked(s.updateStore(ctx, req))(t)
	if left := backupRecords.Encoded(s.Replica.Snapshot()); len(left) > 0 {
		t.Errorf("backups without data are listed: %v", api.SortedKeys(left))
	}
}
