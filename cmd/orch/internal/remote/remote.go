// Package remote runs shell scripts as root on other machines, through the user's own ssh program. The user's
// configuration, agent, jump hosts and host keys apply.
//
// A Host keeps one connection for all its scripts. So ssh and sudo ask for a password only once, and a firewall
// that limits new connections does not interfere.
package remote

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"unicode"

	"github.com/orch-dev/orch/pkg/base/shell"
)

// Host is a machine that ssh reaches. Its scripts run one after the other.
type Host struct {
	destination string

	mu    sync.Mutex
	shell *loginShell // nil while there is no connection
}

// Parse reads a destination of ssh: HOST, USER@HOST or ssh://USER@HOST:PORT. It does not connect.
func Parse(destination string) (*Host, error) {
	user, name := "", destination
	if at := strings.LastIndex(destination, "@"); at >= 0 {
		user, name = destination[:at], destination[at+1:]
	}
	wrong := strings.Count(name, ":") == 1 || strings.HasPrefix(destination, "@")
	if strings.HasPrefix(destination, "ssh://") {
		u, err := url.Parse(destination)
		if wrong = err != nil; !wrong {
			_, hasPassword := u.User.Password()
			user, name, wrong = u.User.Username(), u.Hostname(), hasPassword || u.Path != ""
		}
	}
	odd := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	if wrong || name == "" || name[0] == '-' || strings.HasPrefix(user, "-") || strings.ContainsAny(user+name, "/,") ||
		strings.ContainsFunc(destination, odd) {
		return nil, fmt.Errorf("%q is not a destination of ssh: give HOST, USER@HOST or ssh://USER@HOST:PORT", destination)
	}
	return &Host{destination: destination}, nil
}

// String returns the destination as the user gave it.
func (h *Host) String() string { return h.destination }

// Run runs a script with `sh -e` as root, and returns its standard output. stdin may be nil. The script does not show
// in a process list, so it may contain secrets.
//
// Run connects if there is no connection, also after a broken one. Errors start with the destination. They wrap a
// *ScriptError if the script failed, or else one of this package's Err values.
func (h *Host) Run(ctx context.Context, script string, stdin io.Reader) (stdout string, err error) {
	var input []byte
	if stdin != nil {
		if input, err = io.ReadAll(stdin); err != nil {
			return "", fmt.Errorf("%s: %w", h, err)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.shell == nil {
		if h.shell, err = connect(ctx, h.destination); err != nil {
			return "", fmt.Errorf("%s: %w", h, err)
		}
	}
	stdout, err = h.shell.run(ctx, script, input)
	if h.shell.closed {
		h.shell = nil
	}
	if err != nil {
		return stdout, fmt.Errorf("%s: %w", h, err)
	}
	return stdout, nil
}

// CopyInput is a command that copies its input to its output, in whole blocks. Scripts use it in place of cat for a
// stream, because the cat of Ubuntu 26.04 can hang on one (see chooseCopy).
const CopyInput = "dd bs=65536 iflag=fullblock status=none"

// Lock is the file that RunToEnd holds with flock while its script runs.
const Lock = "/run/lock/orch-setup"

// RunToEnd is like Run, for a script that must not stop half-way: the script continues on the machine if the
// connection breaks or ctx ends. Such scripts wait for each other, also across connections. The script shows in
// the process list, and its output is returned only in a *ScriptError.
func (h *Host) RunToEnd(ctx context.Context, script string) error {
	// The output goes to an unlinked file, because a write to a broken connection would end the script.
	_, err := h.Run(ctx, `log=$(mktemp); exec 3>"$log" 4<"$log"; rm "$log"
setsid -w flock -o `+Lock+` sh -ec `+shell.Quote(script)+` >&3 2>&3 3>&- 4<&- </dev/null ||
	{ status=$?; cat <&4 >&2; exit $status; }`, nil)
	return err
}

// Close ends the connection, if there is one.
func (h *Host) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.shell != nil {
		h.shell.close()
		h.shell = nil
	}
}

func ParseAll(destinations []string) (hosts []*Host, _ error) {
	for _, destination := range destinations {
		h, err := Parse(destination)
		if err != nil {
			return nil, err
		}
		hosts = append(hosts, h)
	}
	return hosts, nil
}

func CloseAll(hosts []*Host) {
	for _, h := range hosts {
		h.Close()
	}
}
