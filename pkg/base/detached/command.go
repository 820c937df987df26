// Package detached starts processes that outlive the daemon, and passes open files to and from them.
package detached

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// Command returns a command that runs in a session of its own, out of reach of the signals for this process's group.
// Its working directory keeps no file system busy, and it shares this process's log.
func Command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = "/"
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// Start starts a command, and waits until it reports by a byte on standard output that it is ready. If ctx ends
// first, Start kills the process. The caller calls cmd.Wait unless Start fails.
func Start(ctx context.Context, cmd *exec.Cmd) error {
	ready, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = ready.Close() })()
	if _, err := ready.Read([]byte{0}); err == nil {
		return nil
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if ctx.Err() != nil {
		return fmt.Errorf("wait until it is ready: %w", ctx.Err())
	}
	return fmt.Errorf("it has ended before it was ready: %v", cmd.ProcessState)
}
