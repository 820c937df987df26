package backups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The feature's records, by their IDs.
var (
	storeRecords    = api.RecordKind[store]{Name: "backup store"} // name
	backupRecords   = volume.BackupRecords
	statusRecords   = api.RecordKind[status]{Name: "backup status"} // copyKey
	transferRecords = volume.TransferRecords
)

// store is a restic repository.
type store struct {
	Access api.StoreAccess `json:"access"`
	// Key opens the repository, and decrypts the cluster's state in it. It stays on the managers.
	Key          string    `json:"key"`
	RepositoryID string    `json:"repositoryID"` // restic's; it stays when the address changes
	Created      time.Time `json:"created"`
	// Borrowed: the repository had another cluster's state when the store was added.
	Borrowed bool `json:"borrowed,omitempty"`
	// Discarded has the volumes with backups that a user has deleted, and the time up to which their snapshots without
	// a record go too. Pruning removes the entry.
	Discarded map[string]time.Time `json:"discarded,omitempty"`

	State attempts `json:"state,omitzero"` // to back up the cluster's state
	Prune attempts `json:"prune,omitzero"` // to delete expired backups
}

// status sums up the backups of one copy of a volume, so that nobody has to read them all.
type status struct {
	Since  time.Time         `json:"since"` // when the leader first saw the copy's policy
	Last   *api.VolumeBackup `json:"last,omitempty"`
	Backup attempts          `json:"backup,omitzero"`
	Verify attempts          `json:"verify,omitzero"`
}

// attempts is the outcome of recurring work.
type attempts struct {
	Succeeded time.Time `json:"succeeded,omitzero"`
	// Failures counts the failed attempts since then, and Error is of the last one. Failed is the time of the last
	// attempt that has failed or was interrupted.
	Failures int       `json:"failures,omitempty"`
	Failed   time.Time `json:"failed,omitzero"`
	Error    string    `json:"error,omitempty"`
}

// after returns the outcome after another attempt.
func (a attempts) after(at time.Time, err error) attempts {
	if err == nil {
		return attempts{Succeeded: at}
	}
	return attempts{Succeeded: a.Succeeded, Failures: a.Failures + 1, Failed: at, Error: err.Error()}
}

// interrupted returns the outcome after an attempt without a result. The attempt is repeated, and is no failure.
func (a attempts) interrupted(at time.Time) attempts {
	a.Failed = at
	return a
}

// last returns the time of the last attempt.
func (a attempts) last() time.Time { return cmp.Or(a.Failed, a.Succeeded) }

// The pause after a failure doubles from firstRetry to lastRetry.
const (
	firstRetry = 15 * time.Second
	lastRetry  = 15 * time.Minute
)

// mayRetry reports whether the pause after the last failure is over. It is if the clock was set back since.
func (a attempts) mayRetry(now time.Time) bool {
	pause := wait.Backoff{First: firstRetry, Last: lastRetry, Factor: 2}.After(a.Failures)
	return a.Failures == 0 || now.Sub(a.Failed).Abs() >= pause
}

// findStore returns a store, or an error that says how to create it.
func findStore(snap *api.Snapshot, name string) (*store, error) {
	s, err := storeRecords.Get(snap, name)
	if s == nil && err == nil {
		return nil, api.Errorf(api.CodeNotFound, "no backup store is named %q: `orch volume store ls` lists the stores, and `orch volume store create %s LOCATION` adds one", name, shell.Word(name))
	}
	return s, err
}

// backupsOf returns copies of the selected backups of all volumes, oldest first.
func backupsOf(snap *api.Snapshot, selected func(*api.VolumeBackup) bool) (list []*api.VolumeBackup, _ error) {
	all, err := volume.Backups(snap)
	for _, backups := range all {
		for _, b := range backups {
			if selected(b) {
				list = append(list, new(*b))
			}
		}
	}
	slices.SortFunc(list, volume.CompareBackups)
	return list, err
}

// bare returns a backup without what only its record may say: where its data is from, and how long it stays.
// A status or a transfer keeps such a copy, and a worker's answer counts only for that much.
func bare(b *api.VolumeBackup) *api.VolumeBackup {
	next := *b
	next.Cluster, next.Generation, next.DumpedBy = "", api.Generation{}, ""
	next.Keep, next.Thinned, next.Outage, next.BeforeRestore, next.Discarded = 0, 0, 0, false, false
	next.VolumeEmpty, next.Warning, next.LastWithFiles = false, "", false
	return &next
}

// planEach returns the changes that plan returns for all items, or its first error.
func planEach[T any](items []T, plan func(T) ([]api.Change, error)) (changes []api.Change, _ error) {
	for _, item := range items {
		more, err := plan(item)
		if err != nil {
			return nil, err
		}
		changes = append(changes, more...)
	}
	return changes, nil
}

// planBackups stores the records of backups.
func planBackups(snap *api.Snapshot, backups []*api.VolumeBackup) ([]api.Change, error) {
	return planEach(backups, func(b *api.VolumeBackup) ([]api.Change, error) { return backupRecords.Put(snap, b.ID, b) })
}

// planForget deletes the records of the backups for which gone is true. It also deletes status records that name them.
func planForget(snap *api.Snapshot, gone func(*api.VolumeBackup) bool) ([]api.Change, error) {
	backups, errBackups := backupsOf(snap, gone)
	changes, err := planStaleStatuses(snap, gone)
	for _, b := range backups {
		changes = append(changes, backupRecords.Delete(snap, b.ID)...)
	}
	return changes, errors.Join(errBackups, err)
}

// recordsAtOnce limits the size of a Raft entry.
const recordsAtOnce = 500

// commitInBatches stores the changes for recordsAtOnce items at a time, until one commit fails.
func commitInBatches[T any](ctx context.Context, s *server, items []T, plan func(*api.Snapshot, []T) ([]api.Change, error)) error {
	for some := range slices.Chunk(items, recordsAtOnce) {
		if _, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) { return plan(snap, some) }); err != nil {
			return err
		}
	}
	return nil
}

// FailingOnMirrors returns the mirrored volumes whose last attempt at a backup has failed, sorted.
func FailingOnMirrors(snap *api.Snapshot) []string {
	return slices.DeleteFunc(api.SortedKeys(api.Mirrors.Encoded(snap)), func(name string) bool {
		s, _ := statusRecords.Get(snap, volume.CopyKey(name, 1, "")) // an unreadable record is a problem of its own
		return s == nil || s.Backup.Failures == 0
	})
}
