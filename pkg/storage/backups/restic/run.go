package restic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/priority"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// command is a run of restic.
type command struct {
	args   []string
	dir    string
	stdin  *os.File
	stdout io.Writer
	// urgent gives restic a task's share of CPU and disk. Otherwise restic yields to tasks.
	urgent bool
	// patience replaces Options.Patience, unless it is 0.
	patience time.Duration
	// waiting, if set, reports that restic waits for our side of a stream. The store is not to blame for that time.
	waiting func() bool
	// noLockWait fails at once if the repository is locked.
	noLockWait bool
}

// grace is the time for restic to remove its lock after an interrupt, and to die after a kill.
const grace = 2 * time.Second

// run runs a command. While the repository is locked, it removes dead locks and tries again.
func (r *Repo) run(ctx context.Context, c command) error {
	if _, err := r.Version(ctx); err != nil {
		return err
	}
	deadline := time.Now().Add(r.options.LockWait)
	for pause := time.Duration(0); ; pause = min(2*pause+time.Second, 10*time.Second) {
		err := r.runOnce(ctx, c)
		for errors.Is(err, errLockGone) && time.Now().Before(deadline) {
			err = r.runOnce(ctx, c)
		}
		if !errors.Is(err, ErrLocked) || c.noLockWait || (pause > 0 && time.Now().After(deadline)) {
			return err
		}
		if !wait.Sleep(ctx, min(pause, time.Until(deadline))) {
			return context.Cause(ctx)
		}
		if err := r.freeLocks(ctx); err != nil {
			return err
		}
	}
}

func (r *Repo) runOnce(ctx context.Context, c command) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	sshFlags, sshLog := r.sshFlags()
	defer os.Remove(sshLog)
	w := &watch{repo: r, patience: cmp.Or(c.patience, r.options.Patience), waiting: c.waiting, sshLog: sshLog,
		progressAt: time.Now(), failing: map[string]time.Time{}}
	stderr := &lineWriter{line: w.complain}
	cmd := exec.Command(r.options.Program, slices.Concat(r.flags, sshFlags, c.args)...)
	cmd.Dir, cmd.Env = c.dir, r.env
	cmd.Stdout, cmd.Stderr = w.counted(c.stdout), w.counted(stderr)
	if c.stdin != nil {
		cmd.Stdin = c.stdin
	}
	level := priority.Background
	if c.urgent {
		level = priority.Urgent
	}
	began := time.Now().Unix()
	exited, err := start(cmd, level)
	if err != nil {
		return fmt.Errorf("start restic: %w", err)
	}
	pid := cmd.Process.Pid
	removeNote := r.noteRun(c, note{pid, began})
	tick := time.NewTicker(w.patience / 20)
	defer tick.Stop()
	for {
		select {
		case err := <-exited:
			if err = w.result(err); err == nil || errors.Is(err, ErrLocked) {
				removeNote()
			}
			return err
		case <-ctx.Done():
			stop(cmd.Process, exited)
			return context.Cause(ctx)
		case now := <-tick.C:
			if err := w.check(pid, now); err != nil {
				stop(cmd.Process, exited)
				return err
			}
		}
	}
}

// start starts a process in its own session, and returns a channel for the result of Wait. The process dies with ours.
func start(cmd *exec.Cmd, level priority.Level) (<-chan error, error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	started, exited := make(chan error), make(chan error, 1)
	go func() {
		// The kernel sends Pdeathsig when the parent thread ends, so the thread is kept until the process has ended.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		wait, err := priority.Start(cmd, level)
		started <- err
		if err == nil {
			exited <- wait()
		}
	}()
	return exited, <-started
}

// stop ends restic and its ssh. It does not wait for a process that hangs in the kernel, as on a dead NFS server.
func stop(process *os.Process, exited <-chan error) {
	// The interrupt spares ssh, which restic needs to remove its lock.
	_ = process.Signal(os.Interrupt)
	select {
	case <-exited:
		return
	case <-time.After(grace):
	}
	if process.Kill() == nil { // else the number may be another process's by now
		_ = unix.Kill(-process.Pid, unix.SIGKILL)
	}
	select {
	case <-exited:
	case <-time.After(2 * grace):
	}
}

// maxLine limits the memory for a line of restic's output.
const maxLine = 64 << 10

// lineWriter calls line for each complete line. It cuts long lines.
type lineWriter struct {
	line    func([]byte)
	pending []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		w.pending = append(w.pending, part[:min(len(part), maxLine-len(w.pending))]...)
		if part[len(part)-1] == '\n' {
			// Some versions clear the terminal's line even without a terminal.
			w.line(bytes.TrimSpace(bytes.ReplaceAll(w.pending, []byte("\x1b[2K"), nil)))
			w.pending = w.pending[:0]
		}
	}
	return len(p), nil
}
