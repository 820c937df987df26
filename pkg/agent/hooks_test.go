package agent

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Hook takes the time that the command names. A second word makes it fail with that output.
func (m *machine) Hook(_ context.Context, id api.TaskID, name string, hook *api.Hook) (api.HookState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.states[id].Paused {
		return api.HookState{}, nil
	}
	if m.hooks[name].IsZero() {
		m.hooks[name] = time.Now()
		m.did("hook %s", name)
	}
	takes, err := time.ParseDuration(hook.Command[0])
	return api.HookState{Done: time.Since(m.hooks[name]) >= takes, ExitCode: len(hook.Command) - 1, Output: strings.Join(hook.Command[1:], " ")}, err
}

func hookList(commands ...string) (hooks []api.Hook) {
	for _, c := range commands {
		hooks = append(hooks, api.Hook{Command: strings.Fields(c)})
	}
	return hooks
}

func TestHooks(t *testing.T) {
	for _, tt := range []struct {
		name    string
		hooks   api.Hooks
		state   api.TaskState
		message string
		takes   time.Duration
		did     []string
	}{
		{"in order", api.Hooks{PostStart: hookList("1s", "1s"), PreStop: hookList("1s")}, api.TaskShutdown, "", 3 * time.Second,
			[]string{"hook post_start[0]", "hook post_start[1]", "hook pre_stop[0]", "stop a"}},
		{"post_start fails", api.Hooks{PostStart: hookList("1s boom", "1s")}, api.TaskFailed, "post_start[0] exited with code 1: boom", time.Second,
			[]string{"hook post_start[0]", "stop a"}},
		{"pre_stop fails", api.Hooks{PreStop: hookList("1s boom", "1s")}, api.TaskShutdown, "pre_stop[0] exited with code 1: boom", time.Second,
			[]string{"hook pre_stop[0]", "stop a"}},
		{"pre_stop hangs", api.Hooks{PreStop: hookList("1h")}, api.TaskShutdown, "pre_stop[0] did not end within stop_grace_period (3s)", 3 * time.Second,
			[]string{"hook pre_stop[0]", "stop a"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, c := newMachine(), newCluster()
				run(t, m, c)
				task, start := assigned("a", "n1"), time.Now()
				task.Spec.Hooks, task.Spec.StopGrace = &tt.hooks, 3*time.Second
				c.put(task)
				if tt.state == api.TaskShutdown {
					reaches(t, c, "a", api.TaskRunning)
					c.want("a", api.DesiredStop)
				}
				status := reaches(t, c, "a", tt.state)
				if took := time.Since(start); status.Message != tt.message || took < tt.takes || took > tt.takes+maxHookPoll+time.Second {
					t.Errorf("after %v: %q, want %q after %v", took, status.Message, tt.message, tt.takes)
				}
				did := slices.DeleteFunc(m.history(), func(s string) bool { return !strings.HasPrefix(s, "hook") && !strings.HasPrefix(s, "stop") })
				if diff := cmp.Diff(tt.did, did); diff != "" {
					t.Errorf("(-want +got):\n%s", diff)
				}
			})
		})
	}
}

func (m *machine) EndPause(id api.TaskID) error {
	m.setPaused(id, false)
	return nil
}

func (m *machine) setPaused(id api.TaskID, paused bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.states[id]
	s.Paused = paused
	m.states[id] = s
}

func TestStopEndsAPauseBeforeItsHooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		run(t, m, c)
		task := assigned("a", "n1")
		task.Spec.Hooks, task.Spec.StopGrace = &api.Hooks{PreStop: hookList("1s")}, 3*time.Second
		c.put(task)
		reaches(t, c, "a", api.TaskRunning)
		m.setPaused("a", true)
		c.want("a", api.DesiredStop)
		if status := reaches(t, c, "a", api.TaskShutdown); status.Message != "" {
			t.Error(status.Message)
		}
	})
}

func TestHaltRunsPreStop(t *testing.T) {
	for hook, takes := range map[string]time.Duration{"2s": 2 * time.Second, "1s boom": time.Second, "1h": hooksPatience} {
		synctest.Test(t, func(t *testing.T) {
			m, c := newMachine(), newCluster()
			a := newAgent(m, c, newLease())
			runAgent(t, a)
			task := assigned("a", "n1")
			task.Spec.Hooks, task.Spec.StopGrace = &api.Hooks{PreStop: hookList(hook)}, time.Hour
			c.put(task)
			reaches(t, c, "a", api.TaskRunning)
			began := time.Now()
			if err := a.Halt(t.Context(), func(_ *api.Task, stop func() error) error { return stop() }); err != nil {
				t.Fatal(err)
			}
			did := slices.DeleteFunc(m.history(), func(s string) bool { return !strings.HasPrefix(s, "hook") && !strings.HasPrefix(s, "stop") })
			if took := time.Since(began); !slices.Equal(did, []string{"hook pre_stop[0]", "stop a"}) || took < takes || took > takes+maxHookPoll {
				t.Errorf("with the hook %q: %v in %v", hook, did, took)
			}
		})
	}
}
