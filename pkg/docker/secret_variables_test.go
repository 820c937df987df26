package docker

import (
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func taskWithVariable(command ...string) *api.Task {
	task := newTask(command...)
	task.Spec.Files = []api.FileRef{{Class: api.ClassSecret, Name: "blog_password", Variable: "PW"}}
	return task
}

// The longest value arrives, and the container keeps it for a restart without its files.
func TestSecretVariableArrives(t *testing.T) {
	e, task := newEngine(t), taskWithVariable("env", "PW=")
	value := "$a {{.Task.ID}} ü\n"
	value += strings.Repeat("x", 128<<10-len("PW=\x00")-len(value))
	placeFiles(t, e, task, [][]byte{[]byte(value + "\r\n")})
	startTask(t, e, task)
	want := "PW=" + value + "\n"
	if got := output(t, e, task.ID); got != want {
		t.Fatalf("got %d bytes, want %d: %.40q", len(got), len(want), got)
	}
	if err := e.RemoveFiles(task.ID); err != nil {
		t.Fatal(err)
	}
	if err := e.RestartTask(t.Context(), task); err != nil {
		t.Fatal(err)
	}
	if got := output(t, e, task.ID); got != want+want {
		t.Errorf("after a restart: got %d bytes, want %d", len(got), 2*len(want))
	}
}

func TestNoStartWithoutTheVariable(t *testing.T) {
	e, task := newEngine(t), taskWithVariable("serve")
	if _, err := e.CreateSandbox(t.Context(), task, api.SandboxNet{}); err != nil {
		t.Fatal(err)
	}
	if err := e.StartTask(t.Context(), task); err == nil || !strings.Contains(err.Error(), "for the variable PW") {
		t.Errorf("the start: %v", err)
	}
}

// Healthchecks and hooks have the variable, and their output loses its value.
func TestQuotesHideSecretVariables(t *testing.T) {
	const want = "PW=(hidden)"
	e, task, show := newEngine(t), taskWithVariable("serve"), []string{"/app", "env", "PW="}
	task.Spec.Health = &api.Healthcheck{Test: append([]string{"CMD"}, show...), Interval: 100 * time.Millisecond}
	placeFiles(t, e, task, [][]byte{[]byte(planted)})
	startTask(t, e, task)
	state := waitState(t, e, task.ID, "healthy", func(s api.ContainerState) bool { return s.Health == api.HealthHealthy })
	if state.HealthOutput != want {
		t.Errorf("the check's output is %q", state.HealthOutput)
	}
	var hook api.HookState
	waitState(t, e, task.ID, "past its hook", func(api.ContainerState) bool {
		var err error
		if hook, err = e.Hook(t.Context(), task.ID, "show", &api.Hook{Command: show}); err != nil {
			t.Fatal(err)
		}
		return hook.Done
	})
	if hook.Output != want {
		t.Errorf("the hook's output is %q", hook.Output)
	}
}
