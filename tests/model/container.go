package model

import (
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// container is a task's sandbox and its program.
type container struct {
	machine *machine
	task    *api.Task // as it was when the sandbox was created
	state   api.ContainerState
	files   [][]byte
	runs    int
	hooks   map[string]time.Time // when each has begun in this run

	initializing bool // an init container runs
	initialized  bool
	starts       int  // in progress. The engine locks the container meanwhile
	kept         bool // only the exited program is left
	removedAlive bool // the daemon has removed it while it ran
	attendant    *daemon
}

// Exit codes.
const (
	exitFailed     = 1
	exitKilled     = 137
	exitTerminated = 143
)

// program is what a container does. Its image's tag and its command decide.
type program struct {
	lasts   time.Duration // 0: until it is stopped
	code    int
	sick    bool // fails its health check
	ignores bool // the stop signal
}

// Tags of images whose programs misbehave.
const (
	tagCrash    = "crash"
	tagSick     = "sick"
	tagStubborn = "stubborn"
)

// Tags of images whose programs get ten requests a second. Only drills use them.
const (
	tagBusy   = "busy"
	tagErrors = "errors" // each response has the status 500
)

// programOf knows the commands `true`, `false` and `sleep SECONDS`. Any other command is a server.
func programOf(image string, command []string) program {
	_, tag, _ := strings.Cut(image, ":")
	p := program{sick: tag == tagSick, ignores: tag == tagStubborn}
	switch name := append(command[:len(command):len(command)], "")[0]; {
	case tag == tagCrash, name == "false":
		p.lasts, p.code = 300*time.Millisecond, exitFailed
	case name == "true":
		p.lasts = 200 * time.Millisecond
	case name == "sleep" && len(command) == 2:
		seconds, _ := strconv.Atoi(command[1])
		p.lasts = time.Duration(max(seconds, 1)) * time.Second
	}
	return p
}

func (c *container) program() program {
	p := programIn(&c.task.Spec)
	p.sick = p.sick || c.task.Spec.Image == c.machine.outage.crashing
	return p
}

func programIn(spec *api.TaskSpec) program {
	if spec.Attended != nil {
		return programOf(spec.Image, spec.Attended.Command)
	}
	return programOf(spec.Image, spec.Command)
}

func (c *container) String() string {
	return c.task.Name() + " (" + string(c.task.ID)[:6] + ") on " + c.machine.name
}

const containerPrefix = "container-"

func (c *container) id() string { return containerPrefix + string(c.task.ID) }

// stateFor returns the state as a daemon sees it.
func (c *container) stateFor(d *daemon) api.ContainerState {
	state := c.state
	state.Attended = c.attendant == d
	return state
}

func (c *container) isRunning() bool { return c.state.Phase == api.ContainerRunning }

// run starts the program.
func (c *container) run() {
	m, p := c.machine, c.program()
	c.runs++
	c.hooks = map[string]time.Time{}
	c.state = api.ContainerState{
		SandboxRunning: true, NetNS: c.state.NetNS, NetworkMode: c.task.Spec.NetworkMode,
		Phase: api.ContainerRunning, ContainerID: c.id(), StartedAt: m.clock.Now().Round(0),
	}
	c.reportDatabaseFiles()
	if check := c.task.Spec.Health; check != nil && len(check.Test) > 0 && check.Test[0] != "NONE" {
		c.state.Health = api.HealthStarting
		c.later(3*time.Second, func() { c.setHealth(!p.sick) })
	}
	if p.lasts > 0 {
		c.later(p.lasts, func() { c.exit(p.code) })
	}
	m.after(fenceDelay, m.kernel.enforceFence)
	m.started(c)
	c.announce()
}

// later calls f, if this run lasts that long.
func (c *container) later(d time.Duration, f func()) {
	run := c.runs
	c.machine.after(d, func() {
		if c.runs == run && c.isRunning() {
			f()
		}
	})
}

// responses stands for the totals of a front door.
func (d *daemon) responses() (totals []api.TaskResponses) {
	defer d.enter()()
	for _, c := range api.Sorted(d.engine.containers) {
		_, tag, _ := strings.Cut(c.task.Spec.Image, ":")
		if !c.isRunning() || tag != tagBusy && tag != tagErrors {
			continue
		}
		count := uint64(10 * d.clock.Now().Sub(c.state.StartedAt).Seconds())
		responses := api.Responses{Times: map[api.TimeBucket]uint64{0: count}}
		if tag == tagErrors {
			responses.Errors = count
		}
		totals = append(totals, api.TaskResponses{Responder: api.Responder{Service: c.task.ServiceName, Task: c.task.ID}, Responses: responses})
	}
	return totals
}

func (c *container) setHealth(healthy bool) {
	c.state.Health, c.state.HealthOutput = api.HealthHealthy, ""
	if !healthy {
		c.state.Health, c.state.HealthOutput = api.HealthUnhealthy, "no answer"
	}
	c.announce()
}

// exit ends the program, if it runs.
func (c *container) exit(code int) {
	c.initializing = false
	if !c.isRunning() {
		return
	}
	c.state.Phase, c.state.ExitCode, c.state.FinishedAt = api.ContainerExited, code, c.machine.clock.Now().Round(0)
	c.state.Paused = false
	c.machine.ended(c)
	c.machine.engine.changed.Wake()
	c.announce()
}

// announce sends the engine's event.
func (c *container) announce() {
	m := c.machine
	m.after(m.dice.between("event "+string(c.task.ID), time.Millisecond, 10*time.Millisecond), func() {
		e := m.engine
		if m.await(m.ctx, &e.changed, func() bool { return !e.hung }) && e.notify != nil {
			notify := e.notify
			m.outside(func() { notify(c.task.ID) })
		}
	})
}
