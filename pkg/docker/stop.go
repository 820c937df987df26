package docker

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// StopTaskAfter stops a task like StopTask, but sends the stop signal as soon as await
// returns true. After false it does nothing. The engine takes tens of milliseconds to send a
// signal, so the daemon sends it itself if it can.
func (e *Engine) StopTaskAfter(ctx context.Context, id api.TaskID, grace time.Duration, await func() bool) error {
	op := "stop task " + string(id)
	found, err := e.list(ctx, taskLabel(id), LabelRole+"="+RoleTask)
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	var app *application
	if len(found) == 1 {
		res, err := e.cli().ContainerInspect(ctx, found[0].ID, client.ContainerInspectOptions{})
		if err != nil {
			return dockerd.Wrap(op, err)
		}
		app = findApplication(&res.Container)
	}
	if app != nil {
		defer func() { _ = app.Release() }()
	}
	defer e.beginStop(id)()
	if !await() {
		return nil
	}
	if app != nil {
		if sent := time.Now(); app.Signal(app.stop) == nil {
			e.awaitEnd(ctx, found[0].ID, grace)
			grace = max(0, grace-time.Since(sent))
		}
	}
	return e.StopTask(ctx, id, grace) // kills the application if it still runs
}

// awaitEnd returns when the container has exited, when grace has passed, or when the engine
// fails.
func (e *Engine) awaitEnd(ctx context.Context, id string, grace time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	wait := e.cli().ContainerWait(ctx, id, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case <-wait.Result:
	case <-wait.Error:
	}
}

// application is the first process of a container, with its stop signal.
type application struct {
	*os.Process
	stop syscall.Signal
}

// findApplication returns nil if only the engine can send the signal: with another runtime
// than runc the process may be a virtual machine, and only the engine may know the signal's
// name.
func findApplication(c *container.InspectResponse) *application {
	if c.State == nil || !c.State.Running || c.HostConfig == nil || c.HostConfig.Runtime != "runc" {
		return nil
	}
	signal := syscall.SIGTERM
	if c.Config != nil && c.Config.StopSignal != "" {
		signal = unix.SignalNum("SIG" + strings.TrimPrefix(c.Config.StopSignal, "SIG"))
	}
	process, err := os.FindProcess(c.State.Pid)
	if err != nil || signal == 0 || !inContainer(c.State.Pid, c.ID) {
		return nil
	}
	return &application{process, signal}
}

// inContainer reports whether a process belongs to a container's control group. The PID may
// have been reused since the engine reported it.
func inContainer(pid int, id string) bool {
	groups, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cgroup"))
	return err == nil && id != "" && strings.Contains(string(groups), id)
}
