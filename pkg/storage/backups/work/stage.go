package work

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// stageBackup answers api.CallStageBackup. After a failure there is no scratch volume.
func (w *Worker) stageBackup(ctx context.Context, req *api.StageRequest, send func(*api.Progress) error) error {
	if !strings.HasPrefix(req.Scratch, api.ScratchPrefix) {
		return api.Errorf(api.CodeInvalid, "volume %s is no scratch volume", req.Scratch)
	}
	if err := w.Engine.RemoveVolume(ctx, req.Scratch); err != nil {
		return err
	}
	report, stop := reporter(send)
	defer stop()
	err := w.stage(ctx, req, report)
	// After the end of the call, the scratch volume may belong to the next call.
	if err != nil && ctx.Err() == nil {
		err = errors.Join(err, w.Engine.RemoveVolume(ctx, req.Scratch))
	}
	return withCode(err)
}

func (w *Worker) stage(ctx context.Context, req *api.StageRequest, report func(api.Progress)) error {
	repo, err := w.openStore(req.Store)
	if err != nil {
		return err
	}
	defer repo.Close()
	snapshot, err := repo.Snapshot(ctx, req.Backup.ID)
	if err != nil {
		return err
	}
	version, err := repo.Version(ctx)
	if err != nil {
		return err
	}
	dir, err := w.Engine.CreateVolume(ctx, req.Scratch, "", nil)
	if err != nil {
		return err
	}
	if err := tree.CheckRoom(dir, roomFor(req.Backup, version)); err != nil || req.Backup.Dump != "" {
		return err
	}
	// Only _data is taken from the snapshot: the engine reads other files in the volume's directory.
	// The name is new each time, because the restic of an abandoned call may still be writing.
	target, err := os.MkdirTemp(filepath.Dir(dir), "orch-restore-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(target)
	step := "restoring " + req.Backup.Volume
	report(api.Progress{Step: step, Total: req.Backup.Bytes})
	err = repo.Restore(ctx, snapshot.ID, target, restic.Restore{Verify: req.Compare, Progress: func(done, total int64) {
		report(api.Progress{Step: step, Done: done, Total: total})
	}})
	if err != nil {
		return err
	}
	// This replaces the empty directory, and fails for anything but a directory.
	err = unix.Rename(filepath.Join(target, restic.DataDir), dir)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EISDIR) {
		return api.Errorf(api.CodeInvalid, "snapshot %.8s in store %s has no directory /%s, so it is no backup of a volume's files", snapshot.ID, req.Store.Name, restic.DataDir)
	} else if err != nil {
		return fmt.Errorf("move the restored files to %s: %w", dir, err)
	}
	return nil
}

// roomFor returns the bytes that a backup will take on the disk.
func roomFor(b api.VolumeBackup, version restic.Version) int64 {
	if b.Dump == "" && !version.RestoresHoles() {
		return max(b.Bytes, b.DiskBytes)
	}
	return cmp.Or(b.DiskBytes, b.Bytes)
}
