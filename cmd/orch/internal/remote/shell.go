package remote

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// loginShell is an ssh process whose remote end evaluates one request for each line of its input. A response ends with
// the marker, on standard output and on standard error.
type loginShell struct {
	ssh            *exec.Cmd
	stdin          io.WriteCloser
	stdout, stderr *bufio.Reader
	marker         string
	// started is set by the first response.
	started, closed bool
}

// loop returns the remote command. It means the same in sh, fish and csh, because it has no backslash, line break
// or exclamation mark. Its first response follows whatever the login has printed.
func (s *loginShell) loop() string {
	return fmt.Sprintf(`sh -c 'echo %[1]s 0; echo %[1]s >&2; while read -r request; do eval "$(printf %%b "$request")"; done'`, s.marker)
}

// connect starts a root shell on a machine.
func connect(ctx context.Context, destination string) (*loginShell, error) {
	defer console.reserve()()
	s := &loginShell{marker: "orch-" + rand.Text()}
	s.ssh = exec.Command("ssh", append(options(ctx, destination), "--", destination, s.loop())...)
	stdin, errIn := s.ssh.StdinPipe()
	stdout, errOut := s.ssh.StdoutPipe()
	stderr, errErr := s.ssh.StderrPipe()
	if err := errors.Join(errIn, errOut, errErr); err != nil {
		return nil, err
	}
	if err := s.ssh.Start(); err != nil {
		return nil, fmt.Errorf("start ssh: %w; install OpenSSH's client", err)
	}
	s.stdin, s.stdout, s.stderr = stdin, bufio.NewReader(stdout), bufio.NewReader(stderr)
	if _, err := s.exchange(ctx, "", nil); err != nil {
		return nil, err
	}
	if err := s.becomeRoot(ctx, destination); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// options returns the options of ssh. Time limits are added only if the user's configuration has none.
func options(ctx context.Context, destination string) []string {
	args := []string{"-T", "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none"}
	config, _ := exec.CommandContext(ctx, "ssh", "-G", "--", destination).Output() // the connection reports errors
	if bytes.Contains(config, []byte("\nconnecttimeout none")) {
		args = append(args, "-o", "ConnectTimeout=20")
	}
	if bytes.Contains(config, []byte("\nserveraliveinterval 0")) {
		args = append(args, "-o", "ServerAliveInterval=10")
	}
	return args
}

// run runs a script in a subshell. Input that the script leaves unread is discarded.
func (s *loginShell) run(ctx context.Context, script string, input []byte) (string, error) {
	const request = `head -c %d | { (set -e; cd /; umask 022; export LC_ALL=C PATH="$PATH:/usr/local/bin:/usr/sbin:/sbin"; eval %s)
status=$?; ` + CopyInput + ` >/dev/null; echo %[3]s $status; echo %[3]s >&2; }`
	return s.exchange(ctx, fmt.Sprintf(request, len(input), shell.Quote(script), s.marker), input)
}

var oneLine = strings.NewReplacer(`\`, `\\`, "\n", `\n`)

// exchange sends a request, unless it is empty, and waits for a response. Without a response it closes the shell.
func (s *loginShell) exchange(ctx context.Context, request string, input []byte) (string, error) {
	defer context.AfterFunc(ctx, func() { _ = s.ssh.Process.Kill(); _ = s.stdin.Close() })()
	if request != "" {
		// A failed write shows as a missing response.
		go func() { _, _ = s.stdin.Write(append([]byte(oneLine.Replace(request)+"\n"), input...)) }()
	}
	show := !s.started && console.ask != nil // a login may wait for the user to touch a key, or to open a URL
	messages := make(chan string, 1)
	go func() {
		text, _, _ := s.read(s.stderr, show)
		messages <- text
	}()
	stdout, status, err := s.read(s.stdout, false)
	if err != nil {
		// A jump host's process, or a shared connection, may keep standard error open. Closing ends the read.
		var said string
		select {
		case said = <-messages:
			s.close()
		case <-time.After(time.Second):
			s.close()
			said = <-messages
		}
		return "", s.failure(ctx, stdout, said)
	}
	s.started = true
	if said := <-messages; status != 0 {
		return stdout, &ScriptError{Status: status, Stderr: strings.TrimSpace(said)}
	}
	return stdout, nil
}

// read returns the text before the next marker, and the number after it. With show, the user sees each line.
func (s *loginShell) read(r *bufio.Reader, show bool) (text string, status int, err error) {
	var all strings.Builder
	for {
		line, err := r.ReadString('\n')
		before, after, found := strings.Cut(line, s.marker)
		// With LogLevel DEBUG, ssh prints the command, which has the marker too.
		if found && err == nil && !strings.Contains(after, ";") {
			status, _ = strconv.Atoi(strings.TrimSpace(after))
			return all.String() + before, status, nil
		}
		if show {
			fmt.Fprint(os.Stderr, plain.Visible(line))
		}
		if all.WriteString(line); err != nil {
			return all.String(), 0, err
		}
	}
}

// close ends ssh: by the end of its input, or else by force.
func (s *loginShell) close() {
	if s.closed {
		return
	}
	s.closed = true
	_ = s.stdin.Close()
	defer time.AfterFunc(time.Second, func() { _ = s.ssh.Process.Kill() }).Stop()
	_ = s.ssh.Wait()
}
