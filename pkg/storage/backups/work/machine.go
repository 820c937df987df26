package work

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// Repository is what a manager needs of a restic.Repo.
type Repository interface {
	Init(ctx context.Context) error
	ID(ctx context.Context) (string, error)
	AddKey(ctx context.Context, password string) error
	KeyID(ctx context.Context) (string, error)
	Snapshots(ctx context.Context, ids ...string) ([]restic.Snapshot, error)
	BackupStream(ctx context.Context, name string, content io.Reader, b restic.Backup) (restic.Saved, error)
	Dump(ctx context.Context, id, name string, to io.Writer) error
	Forget(ctx context.Context, ids ...string) error
	Prune(ctx context.Context) error
	Close() error
}

// Open prepares a store, which the caller closes. A patience of 0 is restic.DefaultPatience.
func (c Config) Open(access api.StoreAccess, patience time.Duration) (Repository, error) {
	if c.Machine != nil {
		return c.Machine.Open(access, patience)
	}
	return restic.Open(access, restic.Options{RunDir: c.RunDir, CacheDir: c.CacheDir, Patience: patience})
}

// Machine has the work that needs real disks, restic or rsync. tests/model replaces it.
type Machine struct {
	Open func(access api.StoreAccess, patience time.Duration) (Repository, error)

	// These functions answer the procedures with the same requests.
	CheckStore func(context.Context, *api.StoreAccess) (*api.Empty, error)
	Take       func(context.Context, *api.TakeRequest, func(*api.BackupProgress) error) error
	Stage      func(context.Context, *api.StageRequest, func(*api.Progress) error) error
	Load       func(context.Context, *api.LoadDumpRequest, func(*api.Progress) error) error
	Pull       func(context.Context, *api.PullVolumeRequest, func(*api.Progress) error) error
	Grant      func(context.Context, *api.VolumeGrant) (*api.Granted, error)
	Sizes      func(context.Context, *api.VolumeNames) (*api.VolumeSizes, error)
	Examine    func(context.Context, *ScratchRef) (*Scratch, error)

	// An installation uses these functions of the packages tree and os.
	Empty          func(dir string) (bool, error)
	Inode          func(dir string) (uint64, error)
	CheckSwap      func(dir string, others ...string) error
	Swap           func(a, b string) error
	Sync, SyncName func(dir string) error
	ReadFile       func(path string) ([]byte, error)
	WriteFile      func(path string, data []byte, mode os.FileMode) error
}

// machine returns Config.Machine, or else the real one.
func (w *Worker) machine() *Machine {
	if w.Machine != nil {
		return w.Machine
	}
	return &Machine{
		CheckStore: w.checkStore, Take: w.takeBackup, Stage: w.stageBackup, Load: w.loadDump, Pull: w.pullVolume,
		Grant: w.grantVolume, Sizes: w.volumeSizes, Examine: w.examineScratch,
		Empty: tree.Empty, Inode: tree.Inode, CheckSwap: tree.CheckSwap, Swap: tree.Swap, Sync: tree.Sync, SyncName: tree.SyncName,
		ReadFile: os.ReadFile, WriteFile: os.WriteFile,
	}
}
