package docker

import (
	"context"
	"maps"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
)

const (
	// lookInterval separates two looks into the volumes of a task that nothing else happens to.
	lookInterval = 5 * time.Second
	// lookPatience is how long a task waits for a look. A mirror without a leader may not answer at all.
	lookPatience = 500 * time.Millisecond
)

// fileWatch finds out which volumes of the running containers have files.
type fileWatch struct {
	mu    sync.Mutex
	tasks map[api.TaskID]*taskVolumes
}

// taskVolumes are the volumes of one container.
type taskVolumes struct {
	dirs   map[string]string // the node's directories, by mount point
	pgdata string

	looking  sync.Mutex           // held during a look
	filledAt map[string]time.Time // when files were last seen, by mount point; guarded by looking

	// These fields are guarded by fileWatch.mu.
	found  api.VolumeFiles // by the last look
	isNews bool            // found has changed since the last notification
}

// volumesOf returns the volumes whose files are in the engine's own directory. Another volume may be on a file server.
func volumesOf(c *container.InspectResponse) *taskVolumes {
	v := &taskVolumes{dirs: map[string]string{}, filledAt: map[string]time.Time{}}
	for _, m := range c.Mounts {
		if m.Type == mount.TypeVolume && m.Driver == "local" && !hasDriverOptions(c.HostConfig, m.Name) {
			v.dirs[m.Destination] = m.Source
		}
	}
	if c.Config != nil {
		for _, variable := range c.Config.Env {
			if dir, is := strings.CutPrefix(variable, "PGDATA="); is && path.IsAbs(dir) {
				v.pgdata = path.Clean(dir)
			}
		}
	}
	return v
}

func hasDriverOptions(host *container.HostConfig, name string) bool {
	if host == nil {
		return false
	}
	for _, m := range host.Mounts {
		if options := m.VolumeOptions; m.Source == name && options != nil {
			return options.DriverConfig != nil && len(options.DriverConfig.Options) > 0
		}
	}
	return false
}

// of returns the files of a task's container. It watches a running container from then on.
func (w *fileWatch) of(id api.TaskID, c *container.InspectResponse) api.VolumeFiles {
	if !c.State.Running || len(c.Mounts) == 0 {
		w.forget(id)
		return api.VolumeFiles{}
	}
	v := w.watch(id, c)
	select {
	case <-w.startLook(v):
	case <-time.After(lookPatience):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return v.found
}

func (w *fileWatch) watch(id api.TaskID, c *container.InspectResponse) *taskVolumes {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tasks == nil {
		w.tasks = map[api.TaskID]*taskVolumes{}
	}
	if w.tasks[id] == nil {
		w.tasks[id] = volumesOf(c)
	}
	return w.tasks[id]
}

func (w *fileWatch) forget(id api.TaskID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.tasks, id)
}

// startLook returns a channel that is closed when a look has ended. It is closed at once if an earlier look still runs.
func (w *fileWatch) startLook(v *taskVolumes) <-chan struct{} {
	done := make(chan struct{})
	if !v.looking.TryLock() {
		close(done)
		return done
	}
	go func() {
		defer close(done)
		defer v.looking.Unlock()
		found := v.look(time.Now())
		w.mu.Lock()
		defer w.mu.Unlock()
		v.isNews = v.isNews || found != v.found
		v.found = found
	}()
	return done
}

func (v *taskVolumes) look(now time.Time) api.VolumeFiles {
	var filled, empty []string
	for target, dir := range v.dirs {
		if now.Sub(v.filledAt[target]) < api.FilledFor {
			filled = append(filled, target)
			continue
		}
		switch has, err := tree.HasData(context.Background(), dir); {
		case err != nil:
		case has:
			v.filledAt[target] = now
			filled = append(filled, target)
		default:
			empty = append(empty, target)
		}
	}
	return api.VolumeFiles{Filled: api.JoinMountPoints(filled), Empty: api.JoinMountPoints(empty), PGData: v.pgdata}
}

// lookAgain starts a look for each task. It calls changed with the tasks whose files have changed since the last
// call. Any look may have found that change: the task's runner is not the only reader of its state.
func (w *fileWatch) lookAgain(changed func(api.TaskID)) {
	w.mu.Lock()
	tasks := maps.Clone(w.tasks)
	w.mu.Unlock()
	for id, v := range tasks {
		go func() {
			<-w.startLook(v)
			if w.takeNews(v) {
				changed(id)
			}
		}()
	}
}

func (w *fileWatch) takeNews(v *taskVolumes) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	isNews := v.isNews
	v.isNews = false
	return isNews
}
