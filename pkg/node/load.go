package node

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/agent/usage"
	"github.com/orch-dev/orch/pkg/api"
)

func (m *member) openMeter() error {
	m.meter = usage.NewMeter(usage.Sources{
		Proc: "/proc", Cgroups: "/sys/fs/cgroup", Containers: m.containers, Disks: m.diskList,
		Traffic: m.network.Traffic, Requests: m.traffic.requests, Responses: m.traffic.responses, Now: time.Now,
	})
	return nil
}

// load measures this node and its tasks.
func (m *member) load(ctx context.Context, req *api.LoadRequest) (*api.Load, error) {
	return m.meter.Load(ctx, req.Span)
}

// containers returns the containers of this node's tasks according to the cluster's state, which
// is known while the engine hangs. After a restart without a leader, only managers have a state,
// and a worker asks its engine.
func (m *member) containers() (map[api.TaskID]string, error) {
	view := m.view()
	if g := m.manager.Load(); view == nil && g != nil {
		view = g.replica.LastKnown()
	}
	if view == nil {
		return m.runningContainers(m.ctx)
	}
	containers := make(map[api.TaskID]string)
	for id, t := range view.Tasks {
		if t.NodeID == m.self.Node && t.Status.ContainerID != "" && !t.Status.Removed {
			containers[id] = t.Status.ContainerID
		}
	}
	return containers, nil
}

// listTimeout is how long a measurement waits for the engine's list of containers.
const listTimeout = time.Second

// runningContainers asks the engine for the containers that run, by task.
func (m *member) runningContainers(ctx context.Context) (map[api.TaskID]string, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	states, err := m.engine.Tasks(ctx)
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "does not know its tasks yet")
	}
	containers := make(map[api.TaskID]string)
	for id, state := range states {
		if state.Phase == api.ContainerRunning {
			containers[id] = state.ContainerID
		}
	}
	return containers, nil
}

// disks returns the disks that can be read, by whose data they hold: "orch", "engine", and "images" if the engine keeps
// these on another disk.
func (m *member) disks() map[string]api.DiskUsage {
	disks := make(map[string]api.DiskUsage)
	for data, dir := range map[string]string{"orch": m.StateDir, "engine": m.engine.DataDir(), "images": m.engine.ImageStoreDir()} {
		if disk, err := usage.Disk(dir); err == nil {
			disks[data] = disk
		}
	}
	if sameDevice(disks["engine"].Path, disks["images"].Path) {
		delete(disks, "images")
	}
	return disks
}

// imageDisk returns the disk with the engine's images; the zero value if it is unknown.
func (m *member) imageDisk() api.DiskUsage {
	disks := m.disks()
	return cmp.Or(disks["images"], disks["engine"])
}

// diskList is disks with each file system once.
func (m *member) diskList() []api.DiskUsage {
	disks := m.disks()
	for _, data := range []string{"engine", "images"} {
		if sameDevice(disks["orch"].Path, disks[data].Path) {
			delete(disks, data)
		}
	}
	return api.Sorted(disks)
}

func sameDevice(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}
