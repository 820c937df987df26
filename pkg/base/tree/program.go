package tree

import (
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/base/priority"
)

// command prepares a program that ends with ctx or with this process. Its environment sets no options.
func command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = []string{"LC_ALL=C"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 5 * time.Second
	return cmd
}

// run runs a command. Its error has the start of the program's messages.
func run(cmd *exec.Cmd, level priority.Level) error {
	// The kernel sends Pdeathsig when the starting thread ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var messages head
	cmd.Stderr = &messages
	wait, err := priority.Start(cmd, level)
	if err == nil {
		err = wait()
	}
	if err != nil {
		return fmt.Errorf("%s (%w)", strings.ReplaceAll(strings.TrimSpace(string(messages)), "\n", "; "), err)
	}
	return nil
}

// head keeps the first bytes that are written to it.
type head []byte

func (h *head) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), 1024-len(*h))]...)
	return len(p), nil
}
