// Package clitest has the fixtures that the tests of the command line share: a fake daemon, a
// pseudo-terminal, an access file and a sample cluster.
package clitest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// ServeLocal serves mux on a socket, and returns the socket's path.
func ServeLocal(t *testing.T, mux http.Handler) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "orch.sock")
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	var used atomic.Pointer[http.Server]
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		used.Store(r.Context().Value(http.ServerContextKey).(*http.Server))
		mux.ServeHTTP(w, r)
	})
	go func() {
		ended <- rpc.NewServer(handler, nil, slog.New(slog.DiscardHandler)).ServeLocal(ctx, socket, "")
	}()
	t.Cleanup(func() {
		stop()
		// No command's process ends here, so a graceful shutdown would wait for the commands' idle connections.
		if server := used.Load(); server != nil {
			_ = server.Close()
		}
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		if conn, err := net.Dial("unix", socket); err == nil { // the file exists before the socket accepts connections
			_ = conn.Close()
			return socket
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// ServeCluster makes a fake daemon say that it belongs to a cluster of this release, with this name.
func ServeCluster(mux *rpc.Mux, name string) {
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{ClusterID: "ours", ClusterName: name, Nodes: 1}, nil
	})
	rpc.Serve(mux, api.CallLeader, func(context.Context, *api.Empty) (*api.ClusterProtocol, error) {
		return &api.ClusterProtocol{Lowest: api.ThisProtocol}, nil
	})
}

// OpenTerminal returns a terminal, and a file to read its output from.
func OpenTerminal(t *testing.T) (shown, tty *os.File) {
	t.Helper()
	t.Setenv("TERM", "xterm")
	shown, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { shown.Close() })
	if err := unix.IoctlSetPointerInt(int(shown.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(shown.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tty.Close() })
	return shown, tty
}

// Within returns the next value of a channel, and fails the test if none arrives in time.
func Within[T any](t *testing.T, what string, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(30 * time.Second):
		t.Fatal("not after 30 seconds: " + what)
	}
	return value
}

// Hostile contains all kinds of text that a terminal acts on: a title, a cleared screen, C1 codes,
// reordered text and a carriage return. said is a container's output, which also has line breaks and
// tabs.
const (
	Hostile = "\x1b]0;title\x07\x1b[2J\u009b31m\u0085\u202egnp\u2066\x7f\rover"
	Said    = Hostile + "\nforged\tcell"
)

// UserFile writes an access file, as `orch user add` does.
func UserFile(t testing.TB, name string) string {
	t.Helper()
	cluster := &api.Cluster{ID: api.NewID(rand.Reader)}
	authority, err := pki.NewAuthority(rand.Reader, cluster.ID, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	stored, _ := authority.Store()
	var r struct {
		api.UserAccess
		Key []byte `json:"key"`
	}
	r.UserAccess = api.UserAccess{Cluster: cluster.ID, User: api.User{Name: name, Role: api.UserViewer}, Managers: []string{"127.0.0.1:1"}}
	if r.Key, err = pki.NewKey(rand.Reader); err != nil {
		t.Fatal(err)
	}
	request, _ := pki.Request(r.Key)
	id := pki.Identity{Cluster: cluster.ID, Role: api.RoleUser, Node: api.NodeID(api.NewID(rand.Reader))}
	cert, err := authority.Issue(rand.Reader, request, id, pki.DefaultLife, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	r.Certificate = api.Certificate{Node: cert, Roots: [][]byte{stored.Certificate}}
	data, _ := json.Marshal(r)
	path := filepath.Join(t.TempDir(), name+".orch")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
