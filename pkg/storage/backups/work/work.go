// Package work is the part of the feature backups that every node has. It does what the leader asks for with the
// node's volumes, and decides nothing. pkg/api/volume_work.go has the contract of each request.
package work

import (
	"context"
	"log/slog"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// Config is what the work needs from its node.
type Config struct {
	Hostname string
	Engine   Engine
	Peers    *rpc.Pool
	// View returns the state as the node knows it; nil before the first contact with a manager.
	View func() *api.Snapshot
	// MirrorIsMounted reports whether a mirror may be mounted on a volume's directory. It is optional.
	MirrorIsMounted func(name string) bool
	// AwaitMirror waits while a mirror is about to be mounted on a volume's directory. It is optional.
	AwaitMirror func(ctx context.Context, name string)
	// RunDir is in memory. It has the files with a store's credentials while restic runs. CacheDir is restic's.
	RunDir, CacheDir string
	// CopyDir is on the node's own disk. It has the copies of busy mirrors during their backups. Empty: none are made.
	CopyDir string
	Log     *slog.Logger
	Machine *Machine // nil: this one
}

// Engine has the volumes and the tasks of a node. Volumes have the names that specs use.
type Engine interface {
	// VolumePath returns the directory with a volume's content, such as /var/lib/docker/volumes/NAME/_data. It
	// fails with api.CodeNotFound, or with api.CodeInvalid for a volume with another driver or with options.
	VolumePath(ctx context.Context, name string) (string, error)
	// CreateVolume creates a volume unless it exists, and returns its VolumePath. Stack may be empty.
	CreateVolume(ctx context.Context, name, stack string, labels map[string]string) (string, error)
	// RemoveVolume removes a volume, and the exited containers of tasks that have it. A missing volume is no error.
	RemoveVolume(ctx context.Context, name string) error
	// VolumeUsers returns the running or paused containers that have one of the volumes.
	VolumeUsers(ctx context.Context, names []string) ([]api.VolumeUser, error)
	// PauseWriters pauses the tasks that write to the volumes. The pause ends with resume, after limit, or with the
	// daemon's process. Resume returns the pause's length, or an error if something may have written meanwhile.
	PauseWriters(ctx context.Context, names []string, limit time.Duration) (resume func() (time.Duration, error), err error)
	Exec(ctx context.Context, id api.TaskID, command *api.Exec, with api.Streams) (int, error)
	// DataDir is the engine's root directory.
	DataDir() string
}

// Worker answers the leader's requests.
type Worker struct {
	Config
	patience time.Duration // with a failing store; 0: restic.DefaultPatience
	orders   orders
	// claims lets one request at a time change a volume. A new leader may repeat a request that is still ending.
	claims Claims[string]
	grants grants
	sizes  sizes

	copyRoom copyRoom
}

// New returns a worker.
func New(cfg Config) *Worker { return &Worker{Config: cfg} }

// Serve adds the worker's procedures, and removes the credentials and copies that an earlier daemon left.
func (w *Worker) Serve(mux *rpc.Mux) {
	restic.Sweep(w.RunDir)
	w.sweepCopies()
	w.serveOrders(mux)
	rpc.Serve(mux, CallCheckLoader, w.checkLoader)
	rpc.Serve(mux, CallExamineScratch, w.machine().Examine)
	rpc.Serve(mux, api.CallCheckStore, w.machine().CheckStore)
	rpc.Serve(mux, api.CallVolumeSizes, w.machine().Sizes)
	rpc.Serve(mux, api.CallGrantVolume, w.machine().Grant)
	rpc.ServeDuplex(mux, api.CallReadVolume, w.readVolume)
	rpc.Serve(mux, api.CallInstallVolumes, w.installVolumes)
	rpc.Serve(mux, api.CallDeleteVolumes, w.deleteVolumes)
}
