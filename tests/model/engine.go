package model

import (
	"context"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// engine is a machine's Docker Engine.
type engine struct {
	machine    *machine
	running    bool
	hung       bool // containers go on, but no call returns
	starts     int
	changed    wait.Signal // running, hung, or the answer to a call
	containers map[api.TaskID]*container
	images     images
	volumes    volumes
	notify     func(api.TaskID) // nil: nobody watches
}

func newEngine(m *machine) *engine {
	return &engine{machine: m, running: true, containers: map[api.TaskID]*container{}}
}

// stop ends the engine and its containers.
func (e *engine) stop() {
	e.running, e.hung, e.notify = false, false, nil
	for _, c := range api.Sorted(e.containers) {
		c.state.SandboxRunning, c.starts = false, 0
		c.exit(exitKilled)
	}
	e.changed.Wake()
}

func (e *engine) start() {
	e.running, e.hung = true, false
	e.starts++
	e.changed.Wake()
}

func (e *engine) setHung(hung bool) {
	e.hung = hung
	e.machine.after(fenceDelay, e.machine.kernel.enforceFence)
	e.changed.Wake()
}

// How long the engine's calls take at most.
const (
	quick = 3 * time.Millisecond
	slow  = 400 * time.Millisecond
)

var errNoEngine = fmt.Errorf("%w: cannot connect to the Docker Engine", api.ErrRuntimeUnavailable)

// ask is a daemon's call of its engine. The engine does the work even if the daemon gives up or dies meanwhile.
func (d *daemon) ask(ctx context.Context, what string, longest time.Duration, work func() error) error {
	return d.askWhen(ctx, what, longest, func() bool { return true }, work)
}

// askWhen is ask for work that the engine begins only when it is free to.
func (d *daemon) askWhen(ctx context.Context, what string, longest time.Duration, free func() bool, work func() error) error {
	e := d.engine
	if d.dead() || !e.running {
		return errNoEngine
	}
	start, answered, answer := e.starts, false, error(nil)
	lost := func() bool { return !e.running || e.starts != start }
	d.after(d.dice.between(d.name+what, longest/4, longest), func() {
		if d.await(d.world.ctx, &e.changed, func() bool { return !e.hung && free() }) && !lost() {
			answer = work()
			answered = true
			e.changed.Wake()
		}
	})
	if !d.await(ctx, &e.changed, func() bool { return answered || lost() }) {
		return fmt.Errorf("%w: %s: %w", api.ErrRuntimeUnavailable, what, ctx.Err())
	}
	if !answered {
		return errNoEngine
	}
	return answer
}

// allContainers returns the containers of all machines.
func (w *world) allContainers() (all []*container) {
	for _, m := range w.machines {
		all = append(all, api.Sorted(m.engine.containers)...)
	}
	return all
}
