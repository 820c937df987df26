package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/base/crash"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// hookRecord is a file in the task's directory. So a daemon that restarts does not repeat the hook.
type hookRecord struct {
	Run   string // the container's start time
	Exec  string // the engine's ID of the command
	State api.HookState
}

// Hook starts a command in a task's application, unless a hook of this name was started since the container's
// last start. It returns the hook's state without waiting. While the container is paused or ending, the hook is
// not done: the container's end is the better explanation.
func (e *Engine) Hook(ctx context.Context, id api.TaskID, name string, hook *api.Hook) (api.HookState, error) {
	leave, err := e.tryEnter(ctx, id)
	if leave == nil {
		return api.HookState{}, err
	}
	defer leave()
	found, err := e.list(ctx, taskLabel(id), LabelRole+"="+RoleTask)
	if err != nil || len(found) == 0 {
		return api.HookState{}, dockerd.ForUsers(err)
	}
	app, err := e.cli().ContainerInspect(ctx, found[0].ID, client.ContainerInspectOptions{})
	if err != nil || !app.Container.State.Running || app.Container.State.Paused {
		return api.HookState{}, dockerd.ForUsers(err)
	}
	path := filepath.Join(e.cfg.taskDir(id), name)
	record, err := readHookRecord(path)
	if err == nil && record.Run != app.Container.State.StartedAt {
		record = hookRecord{Run: app.Container.State.StartedAt}
		if record.Exec, err = e.createHook(ctx, found[0].ID, hook); err == nil {
			err = record.write(path)
		}
	}
	if err == nil && !record.State.Done {
		if record.State, err = e.advanceHook(ctx, record.Exec, secretValues(app.Container.Config)); record.State.Done {
			err = record.write(path)
		}
	}
	if (err != nil || record.State.ExitCode != 0) && e.ends(ctx, found[0].ID) {
		return api.HookState{}, nil
	}
	return record.State, dockerd.ForUsers(err)
}

func (e *Engine) createHook(ctx context.Context, container string, hook *api.Hook) (id string, err error) {
	exec, err := e.cli().ExecCreate(ctx, container, client.ExecCreateOptions{
		Cmd: hook.Command, Env: hook.Env, User: hook.User, WorkingDir: hook.WorkingDir, Privileged: hook.Privileged,
		AttachStdout: true, AttachStderr: true,
	})
	return exec.ID, err
}

// advanceHook starts a command that has only been created, and returns the command's state.
func (e *Engine) advanceHook(ctx context.Context, id string, secrets api.SecretValues) (api.HookState, error) {
	found, _ := e.hookOutput.Load(id)
	out, attached := found.(*tail)
	exec, err := e.cli().ExecInspect(ctx, id, client.ExecInspectOptions{})
	switch {
	case cerrdefs.IsNotFound(err): // it ended minutes ago, while the daemon was down; the engine forgot the result
		return api.HookState{Done: true}, nil
	case err != nil || exec.Running:
		return api.HookState{}, err
	case exec.PID == 0 && exec.ExitCode == 0 && (!attached || out.ended()): // a pause may have prevented the start
		return api.HookState{}, e.startHook(ctx, id, secrets)
	case exec.PID == 0 && exec.ExitCode == 0:
		return api.HookState{}, nil // the engine is still starting it
	}
	state := api.HookState{Done: true, ExitCode: exec.ExitCode}
	if attached {
		select {
		case <-out.done:
		case <-time.After(outputPatience):
		}
		state.Output = out.Quote()
	}
	return state, nil
}

// outputPatience limits the wait for the rest of an ended hook's output. A process in the background may keep
// the output open.
const outputPatience = time.Second

// outputMemory is how long the output of an ended command waits for a caller.
const outputMemory = time.Minute

// startHook starts a command, and collects its output in the background.
func (e *Engine) startHook(ctx context.Context, id string, secrets api.SecretValues) error {
	conn, err := e.cli().ExecAttach(context.WithoutCancel(ctx), id, client.ExecAttachOptions{})
	if err != nil {
		return err
	}
	e.watchOutput(ctx, id, &conn.HijackedResponse)
	out := &tail{Output: crash.Output{Secrets: secrets}, done: make(chan struct{})}
	e.hookOutput.Store(id, out)
	go func() {
		defer close(out.done)
		defer conn.Close()
		_, _ = stdcopy.StdCopy(out, out, conn.Reader) // the output only explains a failure
		time.AfterFunc(outputMemory, func() { e.hookOutput.Delete(id) })
	}()
	return nil
}

// readHookRecord returns the zero record if the file does not exist.
func readHookRecord(path string) (record hookRecord, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return record, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &record)
	}
	return record, err
}

func (r *hookRecord) write(path string) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), atomicfile.Write(path, text, atomicfile.Options{})); err != nil {
		return fmt.Errorf("record the hook: %w", err)
	}
	return nil
}

// tail is the end of a hook's output.
type tail struct {
	crash.Output
	done chan struct{} // closed when the output has ended
}

func (t *tail) ended() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}
