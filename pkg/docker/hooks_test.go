package docker

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A hook runs once for each start of its container, also if another daemon asks for it.
func TestHookRunsOnce(t *testing.T) {
	e, task := newEngine(t), newTask("serve")
	startTask(t, e, task)
	successor, err := New(e.cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer successor.Close()
	result := func(e *Engine, name string, command ...string) api.HookState {
		t.Helper()
		for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
			state, err := e.Hook(t.Context(), task.ID, name, &api.Hook{Command: command})
			if err != nil || time.Now().After(deadline) {
				t.Fatalf("%s has not ended: %v", name, err)
			}
			if state.Done {
				return state
			}
		}
	}
	if _, err := e.Hook(t.Context(), task.ID, "first", &api.Hook{Command: []string{"/app", "exit", "3"}}); err != nil {
		t.Fatal(err)
	}
	if got := result(successor, "first", "/app", "exit", "4"); got.ExitCode != 3 {
		t.Errorf("the next daemon got %+v, want the first command's code 3", got)
	}
	if got := result(e, "missing", "nothing"); got.ExitCode == 0 {
		t.Errorf("a program that does not exist: %+v", got)
	}
	if err := e.StopTask(t.Context(), task.ID, time.Second); err != nil {
		t.Fatal(err)
	}
	if err := e.RestartTask(t.Context(), task); err != nil {
		t.Fatal(err)
	}
	if got := result(e, "first", "/app", "exit", "4"); got.ExitCode != 4 {
		t.Errorf("after a restart of the container: %+v, want code 4", got)
	}
}
