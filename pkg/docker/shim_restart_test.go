package docker

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker/internal/dockertest"
)

// After a restart of the engine, both containers of a task run or both have ended. New tasks start, and no shim is left.
func TestOneShimEngineRestarts(t *testing.T) {
	if os.Getenv("ORCH_EVERY_ENGINE") == "" {
		t.Skip("run make test-engines")
	}
	dockertest.Need(t)
	for name, tc := range map[string]struct {
		signal      syscall.Signal
		liveRestore bool
	}{
		"stopped":                   {syscall.SIGTERM, false},
		"killed":                    {syscall.SIGKILL, false},
		"stopped with live-restore": {syscall.SIGTERM, true},
		"killed with live-restore":  {syscall.SIGKILL, true},
	} {
		t.Run(name, func(t *testing.T) {
			own := newOwnEngine(t, tc.liveRestore)
			e := newEngine(t, func(c *Config) { c.Host = own.host() })
			if err := dockertest.LoadImage(t.Context(), e.Images.Connection(), testImage, nil); err != nil {
				t.Fatal(err)
			}
			stays, ends := newTask("serve"), newTask("serve")
			var shims [][2]int
			for _, task := range []*api.Task{stays, ends} {
				startTask(t, e, task)
				waitOutput(t, e, task.ID, "ready")
				sharedShim(t, e, task)
				shims = append(shims, shimsOf(t, e, task))
			}
			app, err := e.cli().ContainerInspect(t.Context(), taskName(ends), client.ContainerInspectOptions{})
			if err != nil {
				t.Fatal(err)
			}

			own.stop(tc.signal)
			if tc.liveRestore { // one application ends while the engine is away
				if err := syscall.Kill(app.Container.State.Pid, syscall.SIGTERM); err != nil {
					t.Fatal(err)
				}
			}
			own.start(t)

			waitState(t, e, ends.ID, "exited", func(s api.ContainerState) bool { return exited(s) && s.SandboxRunning == tc.liveRestore })
			waitState(t, e, stays.ID, "restored", func(s api.ContainerState) bool {
				return exited(s) != tc.liveRestore && s.SandboxRunning == tc.liveRestore
			})
			if tc.liveRestore {
				runCommand(t, e, stays)
				stopApplication(t, e, stays)
				restartApplication(t, e, ends)
				sharedShim(t, e, ends)
			}
			removeWithShims(t, e, stays, shims[0][:]...)
			removeWithShims(t, e, ends, shims[1][:]...)
			next := newTask("serve")
			startTask(t, e, next)
			removeWithShims(t, e, next, sharedShim(t, e, next))
		})
	}
}

// ownEngine is an engine that a test may stop. Under tests/engines, `dockerd` is the version under test.
type ownEngine struct {
	dir         string
	liveRestore bool
	cmd         *exec.Cmd
}

func newOwnEngine(t *testing.T, liveRestore bool) *ownEngine {
	t.Helper()
	// Under tests/engines, each dockerd has a mount namespace. A shim sees the mounts of the next dockerd only in /run.
	dir, err := os.MkdirTemp("/run", "orch-engine-")
	if err != nil {
		t.Fatal(err)
	}
	o := &ownEngine{dir: dir, liveRestore: liveRestore}
	t.Cleanup(func() {
		o.stop(syscall.SIGTERM)
		if log, _ := os.ReadFile(filepath.Join(dir, "log")); t.Failed() {
			t.Logf("the end of the engine's log:\n%s", log[max(0, len(log)-8000):])
		}
		for _, mounted := range []string{"data", "exec/netns/default"} {
			_ = syscall.Unmount(filepath.Join(dir, mounted), syscall.MNT_DETACH)
		}
		os.RemoveAll(dir)
	})
	o.start(t)
	return o
}

func (o *ownEngine) host() string { return "unix://" + filepath.Join(o.dir, "docker.sock") }

// start returns when the engine answers.
func (o *ownEngine) start(t *testing.T) {
	t.Helper()
	log, err := os.OpenFile(filepath.Join(o.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command("dockerd", "--host", o.host(), "--pidfile", filepath.Join(o.dir, "pid"), "--data-root", filepath.Join(o.dir, "data"),
		"--exec-root", filepath.Join(o.dir, "exec"), "--live-restore="+strconv.FormatBool(o.liveRestore),
		"--bridge", "none", "--iptables=false", "--ip6tables=false", "--ip-forward=false")
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET} // `--bridge none` deletes docker0
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	o.cmd = cmd
	docker, err := client.New(client.WithHost(o.host()))
	if err != nil {
		t.Fatal(err)
	}
	defer docker.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	answers := func() bool {
		_, err = docker.Ping(ctx, client.PingOptions{})
		return err == nil
	}
	if !wait.Poll(ctx, 50*time.Millisecond, answers) {
		t.Fatal("the engine does not answer:", err)
	}
}

// stop returns when the engine has ended. Its containerd ends with it.
func (o *ownEngine) stop(signal syscall.Signal) {
	if o.cmd != nil {
		_ = o.cmd.Process.Signal(signal)
		_ = o.cmd.Wait()
		o.cmd = nil
	}
}
