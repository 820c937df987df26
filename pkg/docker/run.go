package docker

import (
	"context"
	"strings"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// noDetachKeys are bytes that nobody types: UTF-8 has neither. The engine's own detach keys would leave a
// program behind that nobody sees.
const noDetachKeys = "\xff,\xfe"

// Attend starts a task whose program waits for its user, and returns the program's exit code. The task is
// still being prepared when the user calls. Once its container exists, find returns the task, or nil if it
// was removed. When ctx ends, the program is stopped.
func (e *Engine) Attend(ctx context.Context, id api.TaskID, find func() *api.Task, run *api.Run, with api.Streams) (int, error) {
	found, err := e.awaitCreated(ctx, id)
	if err != nil {
		return 0, err
	}
	t := find()
	if t == nil {
		return 0, api.Errorf(api.CodeNotFound, "the task was removed")
	}
	if err := e.ownFiles(ctx, t, found); err != nil {
		return 0, dockerd.ForUsers(err)
	}
	always := context.WithoutCancel(ctx)
	conn, err := e.cli().ContainerAttach(always, found, client.ContainerAttachOptions{Stream: true, Stdin: run.Stdin, Stdout: true, Stderr: true, DetachKeys: noDetachKeys})
	if err != nil {
		return 0, dockerd.ForUsers(err)
	}
	end := e.cli().ContainerWait(always, found, client.ContainerWaitOptions{Condition: container.WaitConditionNextExit})
	e.attended.Store(id, true)
	if _, err := e.cli().ContainerStart(ctx, found, client.ContainerStartOptions{}); err != nil {
		conn.Close()
		return startFailure(dockerd.ForUsers(err), with)
	}
	with.Started()
	return converse(ctx, &conn.HijackedResponse, run.Console, with, &attendedProgram{e, found, end})
}

// startFailure passes on why a program could not be started, with the exit code that shells use.
func startFailure(err error, with api.Streams) (int, error) {
	text, code := err.Error(), 0
	switch {
	case strings.Contains(text, "executable file not found"), strings.Contains(text, "no such file or directory"):
		code = 127
	case strings.Contains(text, "permission denied"), strings.Contains(text, "is a directory"):
		code = 126
	default:
		return 0, err
	}
	_, err = with.Err.Write([]byte(text + "\n"))
	return code, err
}

// awaitCreated returns the container of a task that is created but not started.
func (e *Engine) awaitCreated(ctx context.Context, id api.TaskID) (string, error) {
	for {
		state, err := e.Task(ctx, id)
		switch {
		case err != nil:
			return "", err
		case state.Phase == api.ContainerCreated && state.SandboxRunning:
			return state.ContainerID, nil
		case state.Phase != api.ContainerNone && state.Phase != api.ContainerCreated:
			return "", api.Errorf(api.CodeConflict, "the task was started before")
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return "", ctx.Err()
		}
	}
}

// attendedProgram is the program of a task of `orch run`.
type attendedProgram struct {
	*Engine
	container string
	end       client.ContainerWaitResult
}

func (a *attendedProgram) resize(ctx context.Context, size api.TerminalSize) error {
	_, err := a.cli().ContainerResize(ctx, a.container, client.ContainerResizeOptions{Height: size.Height, Width: size.Width})
	return err
}

func (a *attendedProgram) signal(ctx context.Context, signal syscall.Signal, _ <-chan struct{}) error {
	_, err := a.cli().ContainerKill(ctx, a.container, client.ContainerKillOptions{Signal: unix.SignalName(signal)})
	return err
}

func (a *attendedProgram) exitCode(ctx context.Context) (int, error) {
	select {
	case end := <-a.end.Result:
		return int(end.StatusCode), nil
	case err := <-a.end.Error:
		return 0, dockerd.ForUsers(err)
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
