package lab

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/netdev"
)

// In runs fn in the network namespace of a node or the client. See netdev.Do.
func (l *Lab) In(member string, fn func() error) error {
	ns, err := l.Namespace(member)
	if err != nil {
		return err
	}
	return netdev.Do(ns, fn)
}

// InClient runs fn in the client's namespace.
func (l *Lab) InClient(fn func() error) error { return l.In(ClientName, fn) }

// Dial connects from a node or the client. The address must be numeric, because Go may resolve names
// in another thread's namespace.
func (l *Lab) Dial(ctx context.Context, member, network, addr string) (net.Conn, error) {
	var conn net.Conn
	err := l.In(member, func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// HTTP returns an HTTP client that connects from a node or the client. Each request has a new connection.
func (l *Lab) HTTP(member string) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return l.Dial(ctx, member, network, addr)
		},
	}}
}

// Spawn starts a command in the namespace of a node or the client, with ORCH_HOST set to the node's
// API. The caller has to wait for the command.
func (l *Lab) Spawn(member string, cmd *exec.Cmd) error {
	n, err := l.member(member)
	if err != nil {
		return err
	}
	cmd.Env = append(l.environ(n), cmd.Env...)
	return l.In(member, cmd.Start)
}

// Become replaces this process by a command in the namespace of a node or the client. It only returns
// after an error.
func (l *Lab) Become(member string, args []string) error {
	n, err := l.member(member)
	if err != nil {
		return err
	}
	env := l.environ(n)
	// The command's PATH also applies to the command itself, and includes the orch program.
	if err := os.Setenv("PATH", l.path(n)); err != nil {
		return fmt.Errorf("set PATH: %w", err)
	}
	program, err := exec.LookPath(args[0])
	if err != nil {
		return fmt.Errorf("find command: %w", err)
	}
	return l.In(member, func() error {
		// Only the thread that calls exec survives.
		if err := unix.Exec(program, args, env); err != nil {
			return fmt.Errorf("run %s: %w", program, err)
		}
		return nil
	})
}

// Exec runs a command in the namespace of a node or the client, and returns its standard output. An
// error includes its standard error.
func (l *Lab) Exec(ctx context.Context, member string, args ...string) ([]byte, error) {
	return output(ctx, args, func(cmd *exec.Cmd) error { return l.Spawn(member, cmd) })
}

// Orch runs an orch command against a node's API, and returns its standard output. An error includes its
// standard error.
func (l *Lab) Orch(ctx context.Context, node string, args ...string) ([]byte, error) {
	n, err := l.Find(node)
	if err != nil {
		return nil, err
	}
	return output(ctx, append([]string{l.binary(n), "--host", n.Host()}, args...), func(cmd *exec.Cmd) error {
		cmd.Env = l.environ(n)
		return cmd.Start()
	})
}

func output(ctx context.Context, args []string, start func(*exec.Cmd) error) ([]byte, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		name := filepath.Base(args[0])
		err = fmt.Errorf("%s: %w: %s", strings.Join(append([]string{name}, args[1:]...), " "), err, strings.TrimSpace(stderr.String()))
	}
	return stdout.Bytes(), err
}

// member returns a node, or nil for the client.
func (l *Lab) member(name string) (*Node, error) {
	if name == ClientName {
		return nil, nil
	}
	return l.Find(name)
}

// environment has variables for the lab's processes.
type environment struct {
	mu     sync.Mutex
	values map[string]string
}

// Setenv sets a variable for the lab's new processes until restore is called.
func (l *Lab) Setenv(name, value string) (restore func()) {
	l.env.mu.Lock()
	defer l.env.mu.Unlock()
	old := maps.Clone(l.env.values)
	l.env.values[name] = value
	return func() {
		l.env.mu.Lock()
		defer l.env.mu.Unlock()
		l.env.values = old
	}
}

// environ returns the environment of a new process on a node, or on the client if n is nil.
func (l *Lab) environ(n *Node) []string {
	l.env.mu.Lock()
	ours := maps.Clone(l.env.values)
	l.env.mu.Unlock()
	ours[envLab], ours["PATH"], ours["ORCH_HOST"] = l.options.Name, l.path(n), ""
	if n != nil {
		ours["ORCH_HOST"] = n.Host()
	}
	// Programs disagree about names that occur twice.
	env := slices.DeleteFunc(os.Environ(), func(setting string) bool {
		name, _, _ := strings.Cut(setting, "=")
		_, replaced := ours[name]
		return replaced
	})
	for name, value := range ours {
		env = append(env, name+"="+value)
	}
	return env
}

func (l *Lab) path(n *Node) string { return filepath.Dir(l.binary(n)) + ":" + os.Getenv("PATH") }
