package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
)

// The reasons why a script did not run, or did not report its end.
var (
	ErrUnreachable    = errors.New("the machine is unreachable")
	ErrUnknownHostKey = errors.New("the machine's host key is unknown")
	ErrChangedHostKey = errors.New("the machine's host key has changed")
	ErrRefused        = errors.New("the machine refused the login")
	ErrNotRoot        = errors.New("cannot become root")
	ErrBroken         = errors.New("the connection broke")
)

// ScriptError is the failure of a script.
type ScriptError struct {
	Status int
	Stderr string
}

func (e *ScriptError) Error() string {
	return cmp.Or(lastLines(e.Stderr, 8, "\n    "), fmt.Sprint("exit status ", e.Status))
}

// failure explains why ssh has ended, from its output. ssh has the same exit status for all its own errors.
func (s *loginShell) failure(ctx context.Context, stdout, stderr string) error {
	said := lastLines(stderr, 2, "; ")
	has := func(text string) bool { return strings.Contains(stderr, text) }
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case s.started && said == "":
		return ErrBroken
	case s.started:
		return fmt.Errorf("%w (%s)", ErrBroken, said)
	case has("HOST IDENTIFICATION HAS CHANGED"):
		return fmt.Errorf("%w: if the machine was reinstalled, remove the old key with `ssh-keygen -R HOST`", ErrChangedHostKey)
	case has("Host key verification failed"):
		return fmt.Errorf("%w: log in once with ssh, to check and accept the key", ErrUnknownHostKey)
	case has("Permission denied ("), has("Too many authentication failures"):
		return fmt.Errorf("%w (%s): check the user's name, and add your key with ssh-add or in ~/.ssh/config", ErrRefused, said)
	case s.ssh.ProcessState.ExitCode() != 255: // a forced command, an expired password, or no sh
		return fmt.Errorf("%w: it started no shell (%s)", ErrRefused, lastLines(stdout+"\n"+stderr, 2, "; "))
	}
	return fmt.Errorf("%w (%s): check its address, and that sshd runs there", ErrUnreachable, said)
}

// lastLines joins the last n lines that are not empty.
func lastLines(text string, n int, separator string) string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return strings.Join(lines[max(0, len(lines)-n):], separator)
}
