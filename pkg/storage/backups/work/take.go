package work

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// taking is a TakeRequest in progress.
type taking struct {
	*Worker
	request  *api.TakeRequest
	report   func(api.Progress)
	warnings []string
	torn     []string // see api.BackupProgress
}

// source is a volume that is being backed up.
type source struct {
	api.TakeVolume
	dir    string
	repo   *restic.Repo
	lock   *flock.Flock
	backup api.VolumeBackup // is filled in step by step
	copied tree.Baseline    // of its local copy
	// savedAt is when its Redis was asked to save. The files may lack later writes. It is zero for other volumes.
	savedAt time.Time
}

// takeBackup answers api.CallTakeBackup. Only its last response has backups.
func (w *Worker) takeBackup(ctx context.Context, req *api.TakeRequest, send func(*api.BackupProgress) error) error {
	report, stop := reporter(func(p *api.Progress) error { return send(&api.BackupProgress{Progress: *p}) })
	t := &taking{Worker: w, request: req, report: report}
	backups, err := t.all(ctx)
	stop()
	if err != nil {
		if len(t.torn) > 0 {
			_ = send(&api.BackupProgress{Torn: t.torn}) // the backup's error says more
		}
		return withCode(err)
	}
	return send(&api.BackupProgress{Backups: backups, Warnings: t.warnings, Torn: t.torn})
}

// all returns the backups in the order of the request.
func (t *taking) all(ctx context.Context) ([]api.VolumeBackup, error) {
	sources := make([]*source, len(t.request.Volumes))
	for i, v := range t.request.Volumes {
		sources[i] = &source{TakeVolume: v}
		defer sources[i].close()
	}
	// Requests lock their volumes in the same order.
	byName := slices.SortedFunc(slices.Values(sources), func(a, b *source) int { return strings.Compare(a.Name, b.Name) })
	var files, dumps []*source
	for i, s := range byName {
		if i > 0 && byName[i-1].Name == s.Name {
			return nil, api.Errorf(api.CodeInvalid, "the request names volume %s twice", s.Name)
		}
		if err := t.open(ctx, s); err != nil {
			return nil, err
		}
		if s.Dump == nil {
			files = append(files, s)
		} else {
			dumps = append(dumps, s)
		}
	}
	if len(files) > 0 {
		if err := t.files(ctx, files); err != nil {
			return nil, err
		}
	}
	for _, s := range dumps {
		if err := t.dump(ctx, s); err != nil {
			return nil, err
		}
	}
	var backups []api.VolumeBackup
	for _, s := range sources {
		backups = append(backups, s.backup)
	}
	return backups, nil
}

// open finds, locks and measures a volume, and prepares its store.
func (t *taking) open(ctx context.Context, s *source) (err error) {
	if s.dir, err = t.Engine.VolumePath(ctx, s.Name); err != nil {
		return err
	}
	if s.repo, err = t.openStore(s.Store); err != nil {
		return err
	}
	// The lock waits for another backup of the same volume, such as an earlier leader's.
	s.lock = flock.New(filepath.Dir(s.dir), flock.SetFlag(os.O_RDONLY))
	if _, err := s.lock.TryLockContext(ctx, 100*time.Millisecond); err != nil {
		return fmt.Errorf("lock volume %s: %w", s.Name, err)
	}
	if err := os.RemoveAll(s.cloneDir()); err != nil { // of a daemon that died
		return err
	}
	s.backup = api.VolumeBackup{Volume: s.Name, Store: s.Store.Name, Node: t.Hostname, Slot: s.Slot, Set: t.request.Set}
	s.backup.DiskBytes, err = tree.Usage(ctx, s.dir)
	return err
}

func (s *source) close() {
	if s.repo != nil {
		s.repo.Close()
	}
	if s.lock != nil {
		s.lock.Close()
	}
}

// noteEmptiness notes whether the directory that stands for the volume has files.
func (s *source) noteEmptiness(ctx context.Context, dir string) error {
	hasFiles, err := tree.HasData(ctx, dir)
	if err != nil {
		return fmt.Errorf("look for files in volume %s: %w", s.Name, err)
	}
	s.backup.VolumeEmpty = !hasFiles
	return nil
}

// snapshot describes the snapshot of a volume that has every write before at.
func (t *taking) snapshot(s *source, at time.Time, step string) restic.Backup {
	return restic.Backup{
		Tags: restic.Tags{Orch: true, Cluster: t.request.Cluster, Volume: s.Name, Slot: s.Slot, Set: t.request.Set, Dump: s.backup.Dump, Generation: s.Generation, Keep: s.Keep, Empty: s.backup.VolumeEmpty},
		Host: t.Hostname, Time: at,
		Progress: func(done, total int64) { t.report(api.Progress{Step: step, Done: done, Total: total}) },
	}
}
