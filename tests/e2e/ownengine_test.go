package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/moby/moby/client"
)

// ownEngine is an additional Docker Engine, which ends with the test.
type ownEngine struct {
	*engine
	socket string // unix://PATH
	args   []string
	log    *os.File
	cmd    *exec.Cmd
}

func startEngine(t *testing.T) *ownEngine {
	t.Helper()
	return startEngineIn(t, t.TempDir())
}

// startEngineIn starts an engine that keeps its images and volumes in a directory.
func startEngineIn(t *testing.T, dataRoot string) *ownEngine {
	t.Helper()
	dir, err := os.MkdirTemp("/run", fmt.Sprintf("orch-e2e-engine-%d-", os.Getpid()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Errorf("remove the engine's files: %v", err)
		}
	})
	e := &ownEngine{socket: "unix://" + filepath.Join(dir, "docker.sock")}
	if e.log, err = os.Create(filepath.Join(dir, "log")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.log.Close() })
	config := filepath.Join(dir, "none.json")
	if err := os.WriteFile(config, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	program, err := exec.LookPath("dockerd")
	if err != nil {
		program = "/usr/sbin/dockerd" // PATH may lack /usr/sbin
	}
	e.args = []string{
		program, "--host", e.socket, "--pidfile", filepath.Join(dir, "pid"), "--data-root", dataRoot, "--exec-root", filepath.Join(dir, "exec"),
		"--bridge", "none", "--iptables=false", "--ip6tables=false", "--ip-forward=false", "--config-file", config,
	}
	cli, err := client.New(client.WithHost(e.socket))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cli.Close() })
	e.engine = &engine{cli}
	t.Cleanup(func() {
		if t.Failed() {
			text, _ := os.ReadFile(e.log.Name())
			t.Logf("the end of the engine's log:\n%s", text[max(0, len(text)-4000):])
		}
		if e.cmd != nil && e.cmd.Process != nil {
			e.stop(t)
		}
	})
	e.start(t)
	return e
}

func (e *ownEngine) start(t *testing.T) {
	t.Helper()
	e.cmd = exec.Command(e.args[0], e.args[1:]...)
	e.cmd.Env = append(os.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	e.cmd.Stdout, e.cmd.Stderr = e.log, e.log
	// In the machine's network namespace, `--bridge none` would delete the bridge of the machine's engine.
	e.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Cloneflags: syscall.CLONE_NEWNET}
	if err := e.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, patience, "the engine answers", func() error {
		_, err := e.Ping(t.Context(), client.PingOptions{})
		return err
	})
}

func (e *ownEngine) stop(t *testing.T) {
	t.Helper()
	_ = e.cmd.Process.Signal(syscall.SIGTERM)
	_ = e.cmd.Process.Signal(syscall.SIGCONT)
	ended := make(chan error, 1)
	go func() { ended <- e.cmd.Wait() }()
	select {
	case <-ended:
	case <-time.After(patience):
		_ = syscall.Kill(-e.cmd.Process.Pid, syscall.SIGKILL)
		t.Errorf("the engine did not end: %v", <-ended)
	}
}

// kill kills the engine, and its containerd ends with it. The next engine would take a containerd that init has not
// reaped for a running one, and wait for it in vain. So kill removes the file with its process ID.
func (e *ownEngine) kill(t *testing.T) {
	t.Helper()
	mustDo(t, e.cmd.Process.Kill())
	_ = e.cmd.Wait() // reports the signal
	// The file is missing if the engine uses the machine's containerd.
	mustDo(t, os.RemoveAll(filepath.Join(filepath.Dir(e.log.Name()), "exec", "containerd", "containerd.pid")))
}

func (e *ownEngine) restart(t *testing.T) {
	t.Helper()
	e.stop(t)
	e.start(t)
}

// serve answers HTTP at an address of the engine's loopback device, until the test ends.
func (e *ownEngine) serve(t *testing.T, addr string, handler http.Handler) {
	t.Helper()
	server := &httptest.Server{Config: &http.Server{Handler: handler}}
	mustDo(t, vantage{netns: fmt.Sprintf("/proc/%d/ns/net", e.cmd.Process.Pid)}.in(func() (err error) {
		if err := exec.Command("ip", "link", "set", "lo", "up").Run(); err != nil {
			return err
		}
		server.Listener, err = net.Listen("tcp", addr)
		return err
	}))
	server.Start()
	t.Cleanup(server.Close)
}

// hang makes the engine accept connections without answering until wake is called.
func (e *ownEngine) hang(t *testing.T) (wake func()) {
	t.Helper()
	if err := e.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := e.cmd.Process.Signal(syscall.SIGCONT); err != nil {
			t.Error(err)
		}
	}
}
