package blockdev

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// program is a child of a copy's process. Its end ends the process too, unless mayEnd is set.
type program struct {
	cmd    *exec.Cmd
	mayEnd atomic.Bool
	ended  chan struct{}
}

// start starts a program, and waits until it has written a file. Only the goroutine of Run may call it.
// All programs end with life, so that no system call goes on waiting for the volume.
func (p *process) start(life context.Context, ready, name string, args ...string) (*program, error) {
	_ = os.Remove(ready) // of a program that was stopped
	cmd := exec.CommandContext(life, name, args...)
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{p.lock}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started, result := &program{cmd: cmd, ended: make(chan struct{})}, make(chan error)
	p.users.Go(func() {
		// The program is killed when this thread ends. Another thread might wait for the volume, and so for the program.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		result <- err
		if err != nil {
			return
		}
		_ = cmd.Wait()
		if !started.mayEnd.Load() {
			p.end(fmt.Errorf("%s has ended (%v); the daemon's log has its messages", name, cmd.ProcessState))
		}
		close(started.ended)
	})
	if err := <-result; err != nil {
		return nil, err
	}
	p.pids = append(p.pids, cmd.Process.Pid)
	if !wait.Poll(life, quickly, func() bool { return unix.Access(ready, unix.F_OK) == nil }) {
		return nil, context.Cause(life)
	}
	return started, nil
}

// stop kills the program, and waits for its end.
func (p *program) stop() {
	p.mayEnd.Store(true)
	_ = p.cmd.Process.Kill()
	<-p.ended
}

// lockMemory locks the files of the programs that were started since its last call.
func (p *process) lockMemory() {
	lockMemory(p.pids)
	p.pids = nil
}
