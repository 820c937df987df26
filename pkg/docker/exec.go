package docker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// killedCode is the exit code of a command that SIGKILL has ended.
const killedCode = 128 + int(syscall.SIGKILL)

// Exec runs a command in a task and returns its exit code. When ctx ends, it ends the command.
// It first waits for the end of a backup's pause.
func (e *Engine) Exec(ctx context.Context, id api.TaskID, command *api.Exec, with api.Streams) (int, error) {
	keys, err := detachKeys(command)
	if err != nil {
		return 0, err
	}
	leave, err := e.enter(ctx, id)
	if err != nil {
		return 0, err
	}
	leave = sync.OnceFunc(leave)
	defer leave()
	app, err := e.applicationOf(ctx, id)
	if err != nil {
		return 0, err
	}
	if err := e.tellSecrets(ctx, app.ID, with.Err); err != nil {
		return 0, dockerd.ForUsers(err)
	}
	size := client.ConsoleSize{} // older engines than 23 ignore it: see converse
	if command.TTY {
		size = client.ConsoleSize{Height: command.Size.Height, Width: command.Size.Width}
	}
	exec, err := e.cli().ExecCreate(ctx, app.ID, client.ExecCreateOptions{
		User: command.User, Privileged: command.Privileged, Env: command.Env, WorkingDir: command.WorkingDir, Cmd: command.Command,
		TTY: command.TTY, ConsoleSize: size, DetachKeys: command.DetachKeys,
		AttachStdin: command.Stdin && !command.Detach, AttachStdout: !command.Detach, AttachStderr: !command.Detach,
	})
	leave() // a pause now finds the command
	if err != nil {
		return 0, dockerd.ForUsers(err)
	}
	if command.Detach {
		_, err := e.cli().ExecStart(ctx, exec.ID, client.ExecStartOptions{Detach: true, TTY: command.TTY})
		return 0, dockerd.ForUsers(err)
	}
	// The engine ends the command's input with the connection, so the connection outlives ctx.
	conn, err := e.cli().ExecAttach(context.WithoutCancel(ctx), exec.ID, client.ExecAttachOptions{TTY: command.TTY, ConsoleSize: size})
	if err != nil {
		return 0, dockerd.ForUsers(err)
	}
	if command.TTY && command.Stdin {
		with.In = newDetachable(with.In, keys, conn.Conn)
	}
	x := &execution{e, exec.ID, e.watchOutput(ctx, exec.ID, &conn.HijackedResponse)}
	code, err := converse(ctx, &conn.HijackedResponse, command.Console, with, x)
	if with.Whole && code == 0 && err == nil {
		code, err = x.awaitExit(ctx)
	}
	if err == nil && code == killedCode && (x.output.abandoned || e.ends(ctx, app.ID)) {
		_, err = with.Err.Write([]byte("orch: the task has ended, and the command was killed with it (see `orch why " + shell.Word(id) + "`)\n"))
	}
	return code, err
}

// ends reports whether a container has ended. The kernel kills a container's other processes while its first
// one exits, and the engine learns of that exit later.
func (e *Engine) ends(ctx context.Context, id string) bool {
	res, err := e.cli().ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil {
		return cerrdefs.IsNotFound(err)
	}
	if !res.Container.State.Running {
		return true
	}
	_, err = os.Readlink("/proc/" + strconv.Itoa(res.Container.State.Pid) + "/ns/mnt") // an exiting process has left it
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH)
}

// applicationOf returns a task's application container.
func (e *Engine) applicationOf(ctx context.Context, id api.TaskID) (container.Summary, error) {
	found, err := e.list(ctx, taskLabel(id), LabelRole+"="+RoleTask)
	if err != nil {
		return container.Summary{}, dockerd.ForUsers(err)
	}
	if len(found) == 0 {
		return container.Summary{}, api.Errorf(api.CodeNotFound, "the task's container is gone")
	}
	return found[0], nil
}

// execution is a command of Exec.
type execution struct {
	*Engine
	id     string
	output *execOutput
}

func (x *execution) resize(ctx context.Context, size api.TerminalSize) error {
	_, err := x.cli().ExecResize(ctx, x.id, client.ExecResizeOptions{Height: size.Height, Width: size.Width})
	return err
}

func (x *execution) signal(ctx context.Context, signal syscall.Signal, ended <-chan struct{}) error {
	return x.signalExec(ctx, x.id, signal, ended)
}

// exitCode returns the exit code of a command whose output has ended. The engine learns of the end a
// little later. A command that continues was detached from, or has closed its output: its code is 0.
func (x *execution) exitCode(ctx context.Context) (int, error) {
	if x.output.abandoned {
		return killedCode, nil
	}
	ctx, cancel := context.WithTimeout(ctx, endExecTimeout)
	defer cancel()
	for lives := 0; ; {
		exec, err := x.cli().ExecInspect(ctx, x.id, client.ExecInspectOptions{})
		if cerrdefs.IsNotFound(err) {
			return 0, api.Errorf(api.CodeUnavailable, "the task was removed, and the command ended with it")
		}
		if err != nil {
			return 0, dockerd.ForUsers(err)
		}
		if !exec.Running {
			return exec.ExitCode, nil
		}
		lives++
		if !alive(exec.PID) {
			lives = 0
		}
		if lives > 10 {
			return 0, nil
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return 0, ctx.Err()
		}
	}
}

// awaitExit returns the exit code of a command that may still run.
func (x *execution) awaitExit(ctx context.Context) (int, error) {
	for {
		exec, err := x.cli().ExecInspect(ctx, x.id, client.ExecInspectOptions{})
		if err != nil || !exec.Running {
			return exec.ExitCode, dockerd.ForUsers(err)
		}
		if !wait.Sleep(ctx, 200*time.Millisecond) {
			return 0, ctx.Err()
		}
	}
}

// alive reports whether a process exists and is no zombie.
func alive(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return false
	}
	_, state, _ := strings.Cut(string(stat), ") ") // proc_pid_stat(5)
	return !strings.HasPrefix(state, "Z") && !strings.HasPrefix(state, "X")
}
