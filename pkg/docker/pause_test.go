package docker

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/freezer"
	"github.com/orch-dev/orch/tests/need"
)

var testGuard = []string{"/proc/self/exe", "as-guard"}

// playPauseRole does not return if the test program was started as a guard, or as a daemon that pauses a volume.
func playPauseRole() {
	var err error
	switch args := append(os.Args[1:], ""); args[0] {
	case "as-guard":
		err = freezer.RunGuard(context.Background(), os.Args[2:])
	case "as-daemon":
		e, _ := New(Config{ClusterID: args[1], Node: "node1", RunDir: args[2], PauseGuard: testGuard})
		limit, _ := time.ParseDuration(args[4])
		if _, err = e.PauseWriters(context.Background(), args[3:4], limit); err == nil {
			fmt.Println("paused")
			_, _ = os.Stdin.Read(make([]byte, 1))
		}
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// writtenVolume is a volume with tasks that write to it.
type writtenVolume struct {
	*Engine
	t          *testing.T
	name, path string
}

func newWrittenVolume(t *testing.T) writtenVolume {
	e := newEngine(t, func(c *Config) { c.PauseGuard = testGuard })
	name, path := newVolume(t, e)
	t.Cleanup(func() { EndPauses(e.cfg.RunDir) })
	return writtenVolume{e, t, name, path}
}

func (v writtenVolume) addWriter(health *api.Healthcheck) *api.Task {
	v.t.Helper()
	task := taskWithVolume(v.name)
	task.Spec.Command, task.Spec.Health = []string{"write", "/data/" + string(task.ID)}, health
	startTask(v.t, v.Engine, task)
	v.awaitWrite(task)
	return task
}

func (v writtenVolume) written(task *api.Task) int {
	text, _ := os.ReadFile(filepath.Join(v.path, string(task.ID)))
	return len(text)
}

func (v writtenVolume) await(what string, ok func() bool) {
	v.t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			v.t.Fatalf("timed out: %s", what)
		}
	}
}

func (v writtenVolume) awaitWrite(task *api.Task) {
	v.t.Helper()
	before := v.written(task)
	v.await("the task writes", func() bool { return v.written(task) > before+10 })
}

func (v writtenVolume) pause(limit time.Duration) func() (time.Duration, error) {
	v.t.Helper()
	resume, err := v.PauseWriters(v.t.Context(), []string{v.name}, limit)
	v.must(err)
	v.t.Cleanup(func() { resume() })
	return resume
}

func (v writtenVolume) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func resumeError(_ time.Duration, err error) error { return err }

func TestPauseWriters(t *testing.T) {
	t.Parallel()
	v, ctx := newWrittenVolume(t), t.Context()
	if length, err := v.pause(time.Hour)(); length != 0 || err != nil {
		t.Errorf("pause without writers: %v, %v", length, err)
	}
	a, b, byUser := v.addWriter(nil), v.addWriter(nil), v.addWriter(nil)
	_, err := v.cli().ContainerPause(ctx, taskName(byUser), client.ContainerPauseOptions{})
	v.must(err)
	length, err := v.pause(time.Hour)()
	t.Logf("the shortest pause of two tasks takes %v", length)
	v.must(err)

	resume := v.pause(time.Hour)
	before, beforeByUser := v.written(a)+v.written(b), v.written(byUser)
	reader := taskWithVolume(v.name, "write", "/own") // may start, and runs meanwhile
	reader.Spec.Mounts[0].ReadOnly = true
	startTask(t, v.Engine, reader)
	if s, _ := v.Task(ctx, a.ID); !s.Paused || v.written(a)+v.written(b) != before {
		t.Errorf("a task writes during the pause, or its state does not show the pause: %+v", s)
	}
	v.must(resumeError(resume()))
	v.awaitWrite(a)
	v.awaitWrite(b)
	if v.written(byUser) != beforeByUser {
		t.Error("a task that its user has paused continues")
	}

	resume = v.pause(time.Hour)
	if s, _ := v.Task(ctx, reader.ID); s.Paused {
		t.Error("a reader is paused")
	}
	_, err = v.cli().ContainerUnpause(ctx, taskName(byUser), client.ContainerUnpauseOptions{})
	v.must(err)
	wantError(t, resumeError(resume()), api.CodeConflict, taskName(byUser)+" was unpaused")
}

func TestPauseNoticesOtherWriters(t *testing.T) {
	t.Parallel()
	v := newWrittenVolume(t)
	own, other := v.addWriter(nil), newEngine(t)
	resume := v.pause(time.Hour)
	outsider := taskWithVolume(v.name)
	startTask(t, other, outsider)
	wantError(t, resumeError(resume()), api.CodeConflict, taskName(outsider)+" has mounted")
	_, err := v.PauseWriters(t.Context(), []string{v.name}, time.Hour)
	wantError(t, err, api.CodeConflict, taskName(outsider)+" writes to volume "+v.name)
	v.awaitWrite(own)

	v.must(other.StopTask(t.Context(), outsider.ID, time.Minute))
	resume = v.pause(time.Hour)
	v.must(errors.Join(other.RestartTask(t.Context(), outsider), other.RemoveTask(t.Context(), outsider.ID)))
	wantError(t, resumeError(resume()), api.CodeConflict, "has mounted")
}

// The limit ends a pause, also while the daemon is stopped. The pause must begin within that limit.
func TestPauseEndsAtItsLimit(t *testing.T) {
	need.Quiet(t)
	v := newWrittenVolume(t)
	task := v.addWriter(nil)
	resume := v.pause(500 * time.Millisecond)
	v.awaitWrite(task)
	if err := resumeError(resume()); err == nil || !strings.Contains(err.Error(), "limit of 500ms") {
		t.Errorf("resume after the limit: %v", err)
	}

	daemon, _ := v.startDaemon(2 * time.Second)
	v.must(daemon.Signal(syscall.SIGSTOP))
	v.awaitWrite(task)
	v.must(daemon.Kill())
}

func TestPausedTaskEnds(t *testing.T) {
	t.Parallel()
	v, ctx := newWrittenVolume(t), t.Context()
	stopped, signalled, killed, removed := v.addWriter(nil), v.addWriter(nil), v.addWriter(nil), v.addWriter(nil)
	resume := v.pause(time.Hour)
	before := v.written(killed) + v.written(removed)
	v.must(errors.Join(v.StopTask(ctx, stopped.ID, patience), v.StopTaskAfter(ctx, signalled.ID, patience, func() bool { return true }),
		v.EndTask(ctx, killed.ID), v.RemoveTask(ctx, removed.ID)))
	for task, code := range map[*api.Task]int{stopped: 0, signalled: 0, killed: 137} {
		if s := waitState(t, v.Engine, task.ID, "exited", exited); s.ExitCode != code {
			t.Errorf("exit code %d, want %d", s.ExitCode, code)
		}
	}
	if v.written(killed)+v.written(removed) != before {
		t.Error("a task has continued before it was killed")
	}
	wantError(t, resumeError(resume()), api.CodeConflict, "was stopped")

	stubborn := taskWithVolume(v.name, "stubborn")
	startTask(t, v.Engine, stubborn)
	defer v.beginStop(stubborn.ID)()
	_, err := v.PauseWriters(ctx, []string{v.name}, time.Hour)
	wantError(t, err, api.CodeConflict, "is stopping")
}

// startDaemon starts a process that pauses the volume. It returns the process and its guard.
func (v writtenVolume) startDaemon(limit time.Duration) (daemon *os.Process, guard int) {
	v.t.Helper()
	cmd := exec.Command("/proc/self/exe", "as-daemon", v.cfg.ClusterID, v.cfg.RunDir, v.name, limit.String())
	cmd.Stderr = os.Stderr
	_, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	v.must(errors.Join(inErr, outErr, cmd.Start()))
	v.t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	_, err := bufio.NewReader(out).ReadString('\n')
	v.must(err)
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		stat, _ := os.ReadFile(file)
		if f := strings.Fields(string(stat)); len(f) > 3 && f[1] == "(exe)" && f[3] == strconv.Itoa(cmd.Process.Pid) {
			guard, _ = strconv.Atoi(f[0])
		}
	}
	return cmd.Process, guard
}

func TestPauseEndsWithoutItsDaemon(t *testing.T) {
	t.Parallel()
	v := newWrittenVolume(t)
	task := v.addWriter(nil)

	daemon, _ := v.startDaemon(time.Hour)
	killed := time.Now()
	v.must(daemon.Kill())
	v.awaitWrite(task)
	t.Logf("the task writes %v after SIGKILL for the daemon", time.Since(killed))

	daemon, guard := v.startDaemon(time.Hour)
	if guard == 0 {
		t.Fatal("the daemon has no guard")
	}
	v.must(syscall.Kill(guard, syscall.SIGKILL))
	v.await("the guard ends", func() bool { return !alive(guard) })
	v.must(daemon.Kill())
	if !v.cfg.pauseRecord(task.ID).Holds() {
		t.Error("the pause has ended without a daemon and a guard")
	}
	v.must(EndPauses(v.cfg.RunDir))
	v.awaitWrite(task)
}

func TestPauseIsNotUnhealthy(t *testing.T) {
	t.Parallel()
	v := newWrittenVolume(t)
	well := filepath.Join(v.path, "well")
	v.must(os.WriteFile(well, nil, 0o644))
	// A check that runs when a pause begins hangs until its timeout, and the engine then waits 10 s for its end.
	const timeout = patience / 6
	task := v.addWriter(&api.Healthcheck{Test: []string{"CMD", "/app", "exists", "/data/well"}, Interval: 50 * time.Millisecond, Timeout: timeout, Retries: 2})
	restarted, err := New(v.cfg) // knows only the files
	v.must(err)
	defer restarted.Close()
	awaitHealth := func(want api.ContainerHealth) {
		t.Helper()
		waitState(t, restarted, task.ID, string(want), func(s api.ContainerState) bool {
			if s.Health == api.HealthUnhealthy && want != s.Health {
				t.Fatalf("unhealthy: %+v", s)
			}
			return s.Health == want
		})
	}
	awaitHealth(api.HealthHealthy)
	resume := v.pause(time.Hour)
	v.await("more failed checks than the engine logs", func() bool {
		res, err := v.cli().ContainerInspect(t.Context(), taskName(task), client.ContainerInspectOptions{})
		return err == nil && res.Container.State.Health.FailingStreak > 8
	})
	awaitHealth(api.HealthExcused)
	v.must(resumeError(resume()))
	awaitHealth(api.HealthHealthy)

	resume = v.pause(time.Hour)
	awaitHealth(api.HealthExcused)
	v.must(errors.Join(os.Remove(well), resumeError(resume())))
	awaitHealth(api.HealthUnhealthy)
}

func TestExcused(t *testing.T) {
	// One letter for each failed check, ten seconds apart: p during a pause, x outside.
	for _, c := range []struct {
		failed  string
		retries int
		want    bool
	}{
		{"xxx", 3, false}, {"p", 1, true}, {"px", 1, false}, {"xxp", 3, true}, {"xxpx", 3, false},
		{"ppppppppppxx", 3, true}, {"ppppppppppxxx", 3, false},
		{"pppppxxxxxxxxx", 10, true}, {"pppppxxxxxxxxxxx", 10, false}, {"xxxxxxxxxx", 10, false},
		{strings.Repeat("px", 30), 10, false}, // frequent backups do not hide a failure for ever
	} {
		at, h := time.Now(), container.Health{FailingStreak: len(c.failed)}
		pauses := freezer.Pauses{{Began: at.Add(-time.Hour), Ended: at.Add(-50 * time.Minute)}}
		for i, check := range c.failed {
			at = at.Add(10 * time.Second)
			h.Log = append(h.Log[max(0, len(h.Log)-4):], &container.HealthcheckResult{Start: at, End: at})
			if check == 'p' {
				if i == 0 || c.failed[i-1] != 'p' {
					pauses = append(pauses, freezer.Pause{Began: at.Add(-time.Second)})
				}
				pauses[len(pauses)-1].Ended = at.Add(time.Second)
			}
		}
		if got := excused(&h, &container.HealthConfig{Interval: 10 * time.Second, Retries: c.retries}, pauses[max(0, len(pauses)-8):]); got != c.want {
			t.Errorf("%s with %d retries: excused is %v", c.failed, c.retries, got)
		}
	}
}

func TestCommandsWaitForAPause(t *testing.T) {
	t.Parallel()
	v, ctx := newWrittenVolume(t), t.Context()
	task := v.addWriter(nil)
	command := []string{"/app", "exists", "/data"}
	run := func() error {
		var out strings.Builder
		code, err := v.Exec(ctx, task.ID, &api.Exec{Command: command}, api.Streams{Out: &out, Err: &out})
		if code != 0 {
			err = fmt.Errorf("exit code %d: %s", code, &out)
		}
		return err
	}
	for i := range 8 { // the pause begins before the command, and at each step of its start
		ended := make(chan error, 1)
		time.AfterFunc(time.Duration(7-i)*10*time.Millisecond, func() { ended <- run() })
		resume := v.pause(time.Hour)
		name, hook := fmt.Sprint("hook", i), &api.Hook{Command: command}
		var state api.HookState
		advance := func() bool {
			var err error
			state, err = v.Hook(ctx, task.ID, name, hook)
			v.must(err)
			return state.Done
		}
		for range 5 {
			advance()
			time.Sleep(20 * time.Millisecond)
		}
		v.must(errors.Join(resumeError(resume()), <-ended))
		if v.await("the hook ends", advance); state.ExitCode != 0 {
			t.Fatalf("the hook: %+v", state)
		}
	}
}
