package docker

import (
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/keyed"
	"github.com/orch-dev/orch/pkg/docker/images"
)

// Config names the engine and the scope of this node's containers.
type Config struct {
	// Host is the engine's address, for example unix:///var/run/docker.sock. Empty:
	// DOCKER_HOST, or the default socket. The engine must run on this machine, in the
	// daemon's PID namespace.
	Host string
	// ClusterID and Node are the scope: the Engine sees only containers that carry both
	// labels.
	ClusterID string
	Node      api.NodeID
	// Lab and LabNode, if set, label containers and volumes as those of a lab's node. Each
	// node of a lab has volumes of its own.
	Lab, LabNode string
	// RunDir holds the files that are mounted into tasks, in tasks/TASK. The engine must
	// see it under the same path.
	RunDir string
	// ResolvConf is the path of the node's resolv.conf, for tasks in the node's network.
	ResolvConf string
	// ImageDir holds partial images while they are copied to or from this node. It may be
	// empty if no image is copied.
	ImageDir string
	// OutputDir keeps the last output of removed containers; empty: no log is kept.
	OutputDir string
	// View returns the node's view of the state. While it or its result is nil, no kept output is removed for its age.
	View func() *api.Snapshot
	// VolumeDir records since when an anonymous volume has belonged to no slot.
	VolumeDir string
	// PauseGuard is a command that calls freezer.RunGuard. It ends a pause of PauseWriters if this process
	// dies or hangs. Empty: only this process ends a pause.
	PauseGuard []string
}

// Engine is a node's view of its Docker Engine. Its methods are safe for concurrent use,
// but calls for the same task must be made one after the other.
type Engine struct {
	// Images are the engine's images, which all nodes on the engine share.
	Images *images.Store

	cfg Config

	sandboxImage string
	// loadImage serializes loading the sandbox image.
	loadImage sync.Mutex
	making    keyed.Mutex // held while the engine creates a container, by its name
	naming    keyed.Mutex // held while a task gets generic resources, with one key
	standIns  keyed.Mutex // held while openFiles has files in place, by the task
	pausing   keyed.Mutex // held during a pause, with one key
	entering  keyed.Mutex // by task: held while a command or a pause begins
	guarding  keyed.Mutex // by volume: held while it gets a guard, or is removed
	stopping  sync.Map    // IDs of the tasks that are being stopped
	keptLogs  sync.Mutex  // guards kept, and the files that it lists
	kept      *keptIndex  // see index
	ended     endedSet
	removals  removals
	files     fileWatch
	// outOfMemory holds the IDs of containers with an "oom" event. Docker 20.10 does not
	// set OOMKilled if the event arrives after the container has exited.
	outOfMemory sync.Map
	hookOutput  sync.Map     // the *tail of each hook that this process has started, by the ID of its command
	attended    sync.Map     // IDs of the tasks that Attend has started
	lastEvent   atomic.Int64 // when the last event that Watch received happened, Unix time in ns

	run         atomic.Pointer[engineRun] // nil unless Watch has an open stream
	dataDir     atomic.Pointer[string]    // see DataDir
	snapshotDir atomic.Pointer[string]    // see ImageStoreDir; nil: in DataDir
	selinux     atomic.Pointer[bool]      // see hasSELinux; nil: not known yet
	maxNanoCPUs atomic.Pointer[int64]     // see noteCPULimit; nil: not known yet
}

// New returns an Engine without connecting to it.
func New(cfg Config) (*Engine, error) {
	if cfg.ClusterID == "" || cfg.Node == "" {
		return nil, errors.New("docker engine: cluster and node must be set, they scope the containers")
	}
	if !filepath.IsAbs(cfg.RunDir) {
		return nil, errors.New("docker engine: run directory must be an absolute path: " + cfg.RunDir)
	}
	store, err := images.Open(cfg.Host, cfg.ImageDir)
	if err != nil {
		return nil, err
	}
	return &Engine{Images: store, cfg: cfg, sandboxImage: sandboxImage}, nil
}

// Close closes idle connections to the engine. Containers keep running.
func (e *Engine) Close() error { return e.Images.Close() }

func (e *Engine) cli() *client.Client { return e.Images.Connection().Client() }
