package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// engineClient is a daemon's client of its engine. It implements agent.Runtime, with the methods in images.go.
type engineClient struct{ *daemon }

// with asks the engine to work on a task's container, which may be nil. A start in progress comes first.
func (r engineClient) with(ctx context.Context, what string, id api.TaskID, longest time.Duration, work func(*container) error) error {
	all := r.engine.containers
	unlocked := func() bool { return all[id] == nil || all[id].starts == 0 }
	return r.askWhen(ctx, what+" "+string(id), longest, unlocked, func() error { return work(all[id]) })
}

// create asks the engine to create a container. As in pkg/docker, a creation that ends after its call is undone,
// unless the daemon has died.
func (r engineClient) create(ctx context.Context, what string, id api.TaskID, work func(*container)) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return r.with(ctx, what, id, slow/2, func(c *container) error {
		if ctx.Err() == nil || r.dead() {
			work(c)
		}
		return nil
	})
}

// launch asks the engine to start a container.
func (r engineClient) launch(ctx context.Context, what string, id api.TaskID, work func(*container)) error {
	c := r.engine.containers[id]
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case !r.engine.running:
		return errNoEngine
	case c == nil:
		return fmt.Errorf("%s %s: no such container", what, id)
	}
	c.starts++
	return r.ask(ctx, what+" "+string(id), slow/2, func() error {
		c.starts--
		work(c)
		return nil
	})
}

// launchProgram starts a task's program, unless it runs.
func (r engineClient) launchProgram(ctx context.Context, id api.TaskID) error {
	var failure error
	err := r.launch(ctx, "start", id, func(c *container) {
		if !c.state.SandboxRunning {
			failure = fmt.Errorf("start %s: its sandbox has ended", c.task.Name())
		} else if name := r.engine.lacksDirectory(c); name != "" && !c.isRunning() {
			failure = fmt.Errorf("start %s: the directory of volume %s is missing", c.task.Name(), name)
		} else if !c.isRunning() {
			c.run()
		}
	})
	return cmp.Or(err, failure)
}

func (r engineClient) Ping(ctx context.Context) error {
	defer r.enter()()
	return r.ask(ctx, "ping", quick, func() error { return nil })
}

func (r engineClient) Tasks(ctx context.Context) (map[api.TaskID]api.ContainerState, error) {
	defer r.enter()()
	states := map[api.TaskID]api.ContainerState{}
	err := r.ask(ctx, "list", quick, func() error {
		for id, c := range r.engine.containers {
			states[id] = c.stateFor(r.daemon)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return states, nil
}

func (r engineClient) Task(ctx context.Context, id api.TaskID) (api.ContainerState, error) {
	defer r.enter()()
	var state api.ContainerState
	err := r.with(ctx, "inspect", id, quick, func(c *container) error {
		if c != nil {
			state = c.stateFor(r.daemon)
		}
		return nil
	})
	return state, err
}

func (r engineClient) Watch(ctx context.Context, notify func(api.TaskID)) error {
	defer r.enter()()
	e := r.engine
	if err := r.ask(ctx, "watch", quick, func() error { return nil }); err != nil {
		return err
	}
	start := e.starts
	e.notify = notify
	r.outside(func() { notify("") })
	r.await(ctx, &e.changed, func() bool { return !e.running || e.starts != start })
	return errNoEngine
}

func (r engineClient) Probe(ctx context.Context, containerID string) (bool, error) {
	defer r.enter()()
	var healthy bool
	err := r.with(ctx, "probe", api.TaskID(containerID[len(containerPrefix):]), slow/4, func(c *container) error {
		healthy = c != nil && c.isRunning() && !c.program().sick
		return nil
	})
	return healthy, err
}

// Logs writes nothing: the model's programs are silent.
func (engineClient) Logs(context.Context, api.TaskID, api.LogOptions, io.Writer, io.Writer) error {
	return nil
}

func (r engineClient) CreateSandbox(ctx context.Context, t *api.Task, _ api.SandboxNet) (string, error) {
	defer r.enter()()
	all, netns := r.engine.containers, "/netns/"+string(t.ID)
	if t.NetworkOf != "" && all[t.NetworkOf] == nil {
		return "", errors.New("the task with its network has ended")
	}
	err := r.create(ctx, "create the sandbox of", t.ID, func(c *container) {
		if c == nil {
			all[t.ID] = &container{machine: r.machine, task: t, state: api.ContainerState{NetworkMode: t.Spec.NetworkMode}}
		}
	})
	if err != nil {
		return "", err
	}
	return netns, r.launch(ctx, "start the sandbox of", t.ID, func(c *container) {
		c.state.SandboxRunning, c.state.NetNS = true, netns
		c.announce()
	})
}

func (r engineClient) PlaceFiles(_ context.Context, t *api.Task, contents [][]byte) error {
	return r.setFiles(t.ID, contents)
}

func (r engineClient) RemoveFiles(id api.TaskID) error { return r.setFiles(id, nil) }

func (r engineClient) setFiles(id api.TaskID, contents [][]byte) error {
	defer r.enter()()
	if c := r.engine.containers[id]; c != nil && !r.dead() {
		c.files = contents
	}
	return nil
}

func (r engineClient) StartTask(ctx context.Context, t *api.Task) error {
	defer r.enter()()
	err := r.create(ctx, "create", t.ID, func(c *container) {
		if c != nil && c.state.Phase == api.ContainerNone {
			c.state.Phase, c.state.ContainerID = api.ContainerCreated, c.id()
			r.engine.mount(c)
		}
	})
	if c := r.engine.containers[t.ID]; err != nil || c != nil && c.runs > 0 || t.Spec.Attended != nil { // Attend starts it
		return err
	}
	if err := r.initialize(ctx, t); err != nil {
		return err
	}
	return r.launchProgram(ctx, t.ID)
}

// initialize runs a task's init containers, one after the other.
func (r engineClient) initialize(ctx context.Context, t *api.Task) error {
	c := r.engine.containers[t.ID]
	if c == nil || c.initialized || r.dead() {
		return nil
	}
	for i, step := range t.Spec.Lifecycle().PreStart {
		p := programOf(step.Image, step.Command)
		c.initializing = true
		if !r.sleep(ctx, p.lasts) {
			return ctx.Err()
		}
		if !c.initializing {
			return errNoEngine
		}
		c.initializing = false
		if p.code != 0 {
			return fmt.Errorf("pre_start[%d] exited with code %d", i, p.code)
		}
	}
	c.initialized = true
	return nil
}

func (r engineClient) Hook(ctx context.Context, id api.TaskID, name string, hook *api.Hook) (api.HookState, error) {
	defer r.enter()()
	var state api.HookState
	err := r.with(ctx, name, id, quick, func(c *container) error {
		if c == nil || !c.isRunning() {
			return fmt.Errorf("the container of %s does not run", id)
		}
		if c.hooks[name].IsZero() {
			c.hooks[name] = time.Now()
		}
		p := programOf("", hook.Command)
		if p.lasts > 0 && time.Since(c.hooks[name]) >= p.lasts {
			state = api.HookState{Done: true, ExitCode: p.code}
		}
		return nil
	})
	return state, err
}

func (r engineClient) RestartTask(ctx context.Context, t *api.Task) error {
	defer r.enter()()
	return r.launchProgram(ctx, t.ID)
}

func (r engineClient) StopTask(ctx context.Context, id api.TaskID, grace time.Duration) error {
	defer r.enter()()
	e := r.engine
	err := r.with(ctx, "stop", id, slow/4, func(c *container) error {
		switch {
		case c == nil:
		case c.isRunning() && c.program().ignores:
			c.later(grace, func() { c.exit(exitKilled) })
		case c.program().lasts > 0:
			c.exit(exitTerminated)
		default:
			c.exit(0)
		}
		return nil
	})
	if err == nil && !r.await(ctx, &e.changed, func() bool { return e.containers[id] == nil || !e.containers[id].isRunning() }) {
		return fmt.Errorf("%w: %w", api.ErrRuntimeUnavailable, ctx.Err())
	}
	return err
}

func (r engineClient) StopTaskAfter(ctx context.Context, id api.TaskID, grace time.Duration, await func() bool) error {
	if !await() {
		return nil
	}
	return r.StopTask(ctx, id, grace)
}

func (r engineClient) EndPause(id api.TaskID) error {
	defer r.enter()()
	if c := r.engine.containers[id]; c != nil && !r.dead() {
		c.state.Paused = false
	}
	return nil
}

// AdoptVolumes does nothing: the model's images declare no volumes.
func (engineClient) AdoptVolumes(context.Context, *api.Task) error { return nil }

// keptTime is how long a node keeps an exited container. The model has no limit on their number.
const keptTime = 24 * time.Hour

func (r engineClient) KeepTask(ctx context.Context, id api.TaskID, now time.Time) (left time.Duration, err error) {
	leave := r.enter()
	err = r.with(ctx, "keep", id, slow/2, func(c *container) error {
		if c != nil && c.state.Phase == api.ContainerExited {
			c.kept, c.files, c.state.SandboxRunning = true, nil, false
		}
		return nil
	})
	if c := r.engine.containers[id]; c != nil && c.kept {
		left = min(keptTime, keptTime-now.Sub(c.state.FinishedAt))
	}
	leave()
	if err != nil || left > 0 {
		return left, err
	}
	return 0, r.RemoveTask(ctx, id)
}

func (r engineClient) RemoveTask(ctx context.Context, id api.TaskID) error {
	defer r.enter()()
	return r.with(ctx, "remove", id, slow/2, func(c *container) error {
		if c != nil {
			c.removedAlive = c.isRunning()
			c.exit(exitKilled)
			delete(r.engine.containers, id)
		}
		return nil
	})
}
