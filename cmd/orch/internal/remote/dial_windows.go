package remote

import (
	"os/exec"
	"syscall"
)

// uninterruptedSSH returns an ssh command that ignores Ctrl-C: orch may pass that signal on through the connection.
func uninterruptedSSH(args []string) *exec.Cmd {
	ssh := exec.Command("ssh", args...)
	ssh.SysProcAttr = &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
	return ssh
}
