//go:build unix

package remote

import "os/exec"

// uninterruptedSSH returns an ssh command that ignores Ctrl-C: orch may pass that signal on through the connection.
// ssh stays in the terminal's process group, for its prompts.
func uninterruptedSSH(args []string) *exec.Cmd {
	return exec.Command("/bin/sh", append([]string{"-c", `trap '' INT QUIT; exec ssh "$@"`, "ssh"}, args...)...)
}
