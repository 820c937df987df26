package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/agent/fence"
	"github.com/orch-dev/orch/pkg/base/detached"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/docker/freezer"
)

func fenceDir(runDir string) string { return filepath.Join(runDir, "fence") }

// RunGuard stops the tasks of singletons when this node has lost its lease. It runs in a process
// of its own, which outlives the daemon.
func RunGuard(ctx context.Context, cfg docker.Config) error {
	engine, err := docker.New(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = engine.Close() }()
	favour()
	log := slog.New(slog.NewTextHandler(os.Stderr, nil)).With("part", "guard")
	return fence.RunGuard(ctx, fenceDir(cfg.RunDir), engine.EndTask, log)
}

// pauseGuard is the command of RunPauseGuard. The path is this version of the program, also after an upgrade.
var pauseGuard = []string{"/proc/self/exe", "guard-pause"}

// RunPauseGuard ends a backup's pause of tasks if the daemon dies or hangs. It runs in a process of its own,
// for the time of one pause.
func RunPauseGuard(ctx context.Context, args []string) error {
	favour()
	return freezer.RunGuard(ctx, args)
}

// favour raises this process's priority and protects it from the OOM killer, as far as the kernel
// allows. The process also survives the reader of its output.
func favour() {
	signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP)
	_ = unix.Setpriority(unix.PRIO_PROCESS, 0, -20)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0)
}

// startGuard starts the guard of this node's fence. lock marks it as running.
func (m *member) startGuard(lock *os.File) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	cmd := detached.Command(program, "guard", "--run-dir", m.RunDir, "--docker-host", m.DockerHost,
		"--cluster", m.self.ClusterID, "--node", string(m.self.Node))
	cmd.ExtraFiles = []*os.File{lock} // locked for as long as the guard runs
	if err := cmd.Start(); err != nil {
		return err
	}
	m.log.Info("started the guard of singletons", "pid", cmd.Process.Pid)
	go func() { _ = cmd.Wait() }() // reaps the process if the daemon outlives it
	return nil
}
