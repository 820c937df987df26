package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/freezer"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

func (c *Config) pauseRecord(id api.TaskID) freezer.Record {
	return freezer.Record(filepath.Join(c.taskDir(id), "pauses"))
}

// EndPauses ends the pauses that a killed daemon has left. It needs no engine.
func EndPauses(runDir string) error {
	cfg := Config{RunDir: runDir}
	tasks, err := os.ReadDir(cfg.tasksDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, task := range tasks {
		err = errors.Join(err, cfg.pauseRecord(api.TaskID(task.Name())).End())
	}
	return err
}

// writer is a running task that a pause stops.
type writer struct {
	holder
	group  freezer.Group
	record freezer.Record
}

// pause is one call of PauseWriters.
type pause struct {
	*Engine
	limit   time.Duration
	writers []writer
	began   time.Time
	undo    []func() // run in reverse order by end

	once   sync.Once
	length time.Duration
	ended  time.Time
	err    error
}

// PauseWriters pauses the tasks that write to the volumes. Another container that writes to them is an error with
// api.CodeConflict. A container that a user has paused stays paused. A node has one pause at a time.
//
// The pause ends with resume, after limit, or with this process (see Config.PauseGuard). Resume returns the pause's
// length, which is 0 without writers, or an error if something may have written meanwhile. It may be called again.
func (e *Engine) PauseWriters(ctx context.Context, names []string, limit time.Duration) (resume func() (time.Duration, error), err error) {
	unlock, err := e.pausing.Lock(ctx, "")
	if err != nil {
		return nil, err
	}
	p := &pause{Engine: e, limit: limit, undo: []func(){unlock}}
	watch := e.watchWriters(ctx, names) // before the list, so that no writer is missed
	if err := p.begin(ctx, names, watch); err != nil {
		p.end()
		watch.stop()
		return nil, err
	}
	timer := time.AfterFunc(limit-time.Since(p.began), func() { p.end(); watch.stop() })
	return sync.OnceValues(func() (time.Duration, error) {
		timer.Stop()
		defer watch.stop()
		if p.end(); p.err != nil {
			return p.length, p.err
		}
		return p.length, watch.check(p.ended)
	}), nil
}

func (p *pause) begin(ctx context.Context, names []string, watch *writerWatch) error {
	holders, err := p.holders(ctx, names)
	if err != nil {
		return dockerd.Wrap("list the containers of volumes", err)
	}
	entered := map[api.TaskID]bool{}
	for _, h := range holders {
		if h.Writes && !slices.ContainsFunc(p.writers, func(w writer) bool { return w.id == h.id }) {
			watch.known[h.id] = h
			if h.Task != "" && !entered[h.Task] {
				leave, err := p.entering.Lock(ctx, string(h.Task))
				if err != nil {
					return err
				}
				defer leave()
				entered[h.Task] = true
			}
			if err := p.add(ctx, h); err != nil {
				return err
			}
		}
	}
	if len(p.writers) > 0 && len(p.cfg.PauseGuard) > 0 {
		dismiss, err := freezer.StartGuard(ctx, p.cfg.PauseGuard, p.limit, p.records())
		if err != nil {
			return err
		}
		p.undo = append(p.undo, dismiss)
	}
	p.began = time.Now()
	ctx, cancel := context.WithTimeout(ctx, p.limit)
	defer cancel()
	return p.freeze(ctx)
}

// add adds a container to the writers if it runs. Unlike a list, an inspection waits for a start in progress.
func (p *pause) add(ctx context.Context, h holder) error {
	res, err := p.cli().ContainerInspect(ctx, h.id, client.ContainerInspectOptions{})
	switch state := res.Container.State; {
	case cerrdefs.IsNotFound(err):
		return nil
	case err != nil:
		return dockerd.Wrap("inspect container "+h.Container, err)
	case !state.Running:
		return nil
	case h.Task == "":
		return api.Errorf(api.CodeConflict, "container %s writes to volume %s, and orch pauses only its own tasks; stop the container, or mount the volume read-only",
			h.Container, h.Volume)
	case state.Paused:
		return nil
	}
	p.awaitEntered(ctx, res.Container.ExecIDs)
	group, err := freezer.GroupOf(res.Container.State.Pid, h.id)
	if errors.Is(err, fs.ErrNotExist) {
		return stopsError(h)
	}
	if err != nil {
		return fmt.Errorf("pause container %s: %w", h.Container, err)
	}
	p.writers = append(p.writers, writer{h, group, p.cfg.pauseRecord(h.Task)})
	return nil
}

func stopsError(h holder) error {
	return api.Errorf(api.CodeConflict, "container %s, which writes to volume %s, is stopping; try again", h.Container, h.Volume)
}

func (p *pause) records() (all []freezer.Record) {
	for _, w := range p.writers {
		all = append(all, w.record)
	}
	return all
}

func (p *pause) freeze(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, w := range p.writers {
		g.Go(func() error {
			err := w.record.Begin(ctx, w.group)
			if _, stops := p.stopping.Load(w.Task); stops || errors.Is(err, fs.ErrNotExist) { // see beginStop
				return stopsError(w.holder)
			}
			if err != nil {
				return fmt.Errorf("pause container %s: %w", w.Container, err)
			}
			return nil
		})
	}
	return g.Wait()
}

// end lets the writers continue, and notes whether they were stopped until now.
func (p *pause) end() {
	p.once.Do(func() {
		for _, w := range p.writers {
			if !w.record.Holds() {
				p.err = api.Errorf(api.CodeConflict, "container %s was stopped or resumed during the pause, and may have written to volume %s", w.Container, w.Volume)
			}
		}
		p.ended = time.Now()
		// The guard's time begins a moment earlier.
		if p.ended.Sub(p.began) >= p.limit || p.err != nil && p.ended.Sub(p.began) >= p.limit*9/10 {
			p.err = fmt.Errorf("the pause has reached its limit of %v, and the tasks have continued", p.limit)
		}
		p.err = errors.Join(p.err, freezer.EndAll(p.records()))
		if len(p.writers) > 0 {
			p.length = time.Since(p.began)
		}
		for _, undo := range slices.Backward(p.undo) {
			undo()
		}
	})
}

// beginStop ends a task's pause, and prevents another one until done is called. A pause would use up the
// task's grace period.
func (e *Engine) beginStop(id api.TaskID) (done func()) {
	e.stopping.Store(id, true)
	_ = e.cfg.pauseRecord(id).End() // after a failure, the stop ends with SIGKILL
	return func() { e.stopping.Delete(id) }
}
