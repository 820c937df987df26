package docker

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

func TestShimGroup(t *testing.T) {
	const id = "task1"
	for name, tc := range map[string]struct {
		options *api.ContainerOptions
		want    map[string]string
	}{
		"no options":         {nil, map[string]string{shimGroup: id}},
		"a user's own":       {&api.ContainerOptions{Annotations: map[string]string{"team": "blog"}}, map[string]string{shimGroup: id, "team": "blog"}},
		"a user's own group": {&api.ContainerOptions{Annotations: map[string]string{shimGroup: "all"}}, map[string]string{shimGroup: "all"}},
		"another runtime":    {&api.ContainerOptions{Runtime: "io.containerd.wasmtime.v1"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			task := &api.Task{ID: id, Spec: api.TaskSpec{Container: tc.options}}
			before := fmt.Sprint(task.Spec.Options())
			app, err := (&Config{}).application(task, testImage)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, app.HostConfig.Annotations); diff != "" {
				t.Errorf("annotations (-want +got):\n%s", diff)
			}
			if after := fmt.Sprint(task.Spec.Options()); after != before {
				t.Errorf("the spec, which tasks share, has changed to %s", after)
			}
		})
	}
}

// A task's containers have one shim. One container can end without harm to the other. The shim ends with the last container.
func TestOneShim(t *testing.T) {
	e := newEngine(t)
	for name, disturb := range map[string]func(*testing.T, *Engine, *api.Task){
		"the application restarts": func(t *testing.T, e *Engine, task *api.Task) {
			before := sharedShim(t, e, task)
			stopApplication(t, e, task)
			restartApplication(t, e, task)
			if after := sharedShim(t, e, task); after != before {
				t.Errorf("the sandbox had the shim %d, and now has %d", before, after)
			}
		},
		"the sandbox is killed": func(t *testing.T, e *Engine, task *api.Task) {
			if _, err := e.cli().ContainerRemove(t.Context(), sandboxName(task), client.ContainerRemoveOptions{Force: true}); err != nil {
				t.Fatal(err)
			}
			runCommand(t, e, task) // the shim's working directory has gone with the sandbox
			stopApplication(t, e, task)
		},
		"the shim is killed": func(t *testing.T, e *Engine, task *api.Task) {
			for _, shim := range shimsOf(t, e, task) {
				_ = syscall.Kill(shim, syscall.SIGKILL) // both may be the same
			}
			waitState(t, e, task.ID, "ended", func(s api.ContainerState) bool { return exited(s) && !s.SandboxRunning })
		},
	} {
		t.Run(name, func(t *testing.T) {
			task := newTask("serve")
			task.Spec.Hooks = &api.Hooks{PreStart: []api.InitContainer{{Command: []string{"exit", "0"}}}}
			startTask(t, e, task)
			waitOutput(t, e, task.ID, "ready")
			sharedShim(t, e, task)
			shims := shimsOf(t, e, task)
			disturb(t, e, task)
			removeWithShims(t, e, task, shims[:]...)
		})
	}
}

// The kernel kills only the application at its memory limit, and the shared shim reports that.
func TestOneShimOutOfMemory(t *testing.T) {
	e := newEngine(t)
	ctx, cancel := context.WithCancel(t.Context())
	var seen notes
	done := make(chan error)
	go func() { done <- e.Watch(ctx, seen.add) }()
	defer func() { cancel(); <-done }()
	seen.wait(t, "", 1)

	task := newTask("eat")
	task.Spec.Limits.MemoryBytes = 16 << 20
	startTask(t, e, task)
	shim := shimOf(t, e, sandboxName(task))
	first := waitState(t, e, task.ID, "out of memory", func(s api.ContainerState) bool { return s.OOMKilled && exited(s) })
	if err := e.RestartTask(t.Context(), task); err != nil {
		t.Fatal(err)
	}
	// With cgroup v2, a shim of containerd before 2.3 reports only a container's first kill.
	_, noV1 := os.Stat("/sys/fs/cgroup/memory")
	second := waitState(t, e, task.ID, "killed again", func(s api.ContainerState) bool {
		return exited(s) && s.StartedAt.After(first.StartedAt) && (s.OOMKilled || noV1 != nil)
	})
	for _, s := range []api.ContainerState{first, second} {
		if s.ExitCode != 137 || !s.SandboxRunning {
			t.Errorf("state: %+v", s)
		}
	}
	removeWithShims(t, e, task, shim)
}

// An earlier version of orch has started the sandbox, in no group.
func TestOneShimAfterUpgrade(t *testing.T) {
	e, task := newEngine(t), newTask("serve")
	if err := e.EnsureSandboxImage(t.Context()); err != nil {
		t.Fatal(err)
	}
	old := e.cfg.sandbox(task, e.sandboxImage)
	old.HostConfig.Annotations = nil
	if err := e.makeContainer(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	startTask(t, e, task)
	shims := shimsOf(t, e, task)
	runCommand(t, e, task)
	removeWithShims(t, e, task, shims[:]...)
}

// shimOf returns the PID of a running container's shim, which is the parent of the container's first process.
func shimOf(t *testing.T, e *Engine, container string) int {
	t.Helper()
	res, err := e.cli().ContainerInspect(t.Context(), container, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	parent, _ := strconv.Atoi(processStatus(res.Container.State.Pid, "PPid"))
	if name := processStatus(parent, "Name"); name != "containerd-shim" {
		t.Fatalf("the parent of %s is process %d, %q", container, parent, name)
	}
	return parent
}

// shimsOf returns the shims of a task's sandbox and application.
func shimsOf(t *testing.T, e *Engine, task *api.Task) [2]int {
	t.Helper()
	return [2]int{shimOf(t, e, sandboxName(task)), shimOf(t, e, taskName(task))}
}

// sharedShim returns the shim of a task's sandbox. The application must have the same one exactly if the engine
// accepts annotations.
func sharedShim(t *testing.T, e *Engine, task *api.Task) int {
	t.Helper()
	shims, version := shimsOf(t, e, task), e.cli().ClientVersion()
	if shared := shims[0] == shims[1]; shared != versions.GreaterThanOrEqualTo(version, "1.43") {
		t.Fatalf("with API %s, the sandbox and the application have the shims %v", version, shims)
	}
	return shims[0]
}

// processStatus returns a field of /proc/PID/status, or "" if the process is gone.
func processStatus(pid int, field string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, field+":"); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// removeWithShims removes a task, and waits for the end of its shims.
func removeWithShims(t *testing.T, e *Engine, task *api.Task, shims ...int) {
	t.Helper()
	if err := e.RemoveTask(t.Context(), task.ID); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, shim := range shims {
		ended := func() bool {
			return processStatus(shim, "Name") != "containerd-shim" || strings.HasPrefix(processStatus(shim, "State"), "Z")
		}
		if !wait.Poll(ctx, 20*time.Millisecond, ended) {
			t.Errorf("the shim %d has outlived its task", shim)
		}
	}
}

func runCommand(t *testing.T, e *Engine, task *api.Task) {
	t.Helper()
	code, err := e.Exec(t.Context(), task.ID, &api.Exec{Command: []string{"/app", "exit", "42"}}, api.Streams{Out: io.Discard, Err: io.Discard})
	if code != 42 || err != nil {
		t.Fatalf("a command in the task: code %d, %v", code, err)
	}
}

// stopApplication stops a task of "serve", which must end by its signal.
func stopApplication(t *testing.T, e *Engine, task *api.Task) {
	t.Helper()
	if err := e.StopTask(t.Context(), task.ID, patience); err != nil {
		t.Fatal(err)
	}
	if s := waitState(t, e, task.ID, "exited", exited); s.ExitCode != 0 {
		t.Fatalf("after the stop: %+v", s)
	}
}

func restartApplication(t *testing.T, e *Engine, task *api.Task) {
	t.Helper()
	if err := e.RestartTask(t.Context(), task); err != nil {
		t.Fatal(err)
	}
	runCommand(t, e, task)
}
