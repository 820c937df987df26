package contextcmd

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// closedPort returns the address of a port that this test holds, and that refuses connections.
func closedPort(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	addr, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", addr.(*unix.SockaddrInet4).Port)
}

func TestContexts(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv(cli.HostVariable, "")
	t.Setenv(cli.ContextVariable, "")
	file, server, noSocket := clitest.UserFile(t, "vera"), closedPort(t), "unix://"+filepath.Join(t.TempDir(), "none.sock")
	other := closedPort(t)
	damaged := filepath.Join(t.TempDir(), "x")
	if err := os.WriteFile(damaged, []byte(`{"key":"AAAA"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	steps := []struct {
		args string
		want string // part of the output, or after "error: " of the error
	}{
		{"context show", "default"},
		{"context ls -q", "default\n"},
		{"context create work", "error: give the file"},
		{"context create default --from " + file, "error: is the daemon on this machine"},
		{"context create ../work --from " + file, "error: context name"},
		{"context create work --from /not/there", "error: no such file"},
		{"context create work --from " + damaged, "error: not a file from `orch user add`"},
		{"context create work --from " + file + " --manager " + server, "orch context use work"},
		{"context create work --from " + file, "error: exists"},
		{"context ls", "vera"},
		{"context use play", "error: no context \"play\""},
		{"context use work", ""},
		{"context show", "work"},
		{"node ls", "error: " + server},
		{"node ls", "error: `orch context update work --manager HOST`"},
		{"context update work", "error: give the address"},
		{"context update play --manager " + server, "error: no context \"play\""},
		{"context update work --manager https://" + server, "error: give HOST or HOST:PORT"},
		{"context update work --manager 127.0.0.1:70000", "error: give HOST or HOST:PORT"},
		{"context update work --manager=", "error: give HOST or HOST:PORT"},
		{"context update work --manager " + other + " --manager " + server, "work"},
		{"context ls", other + ", " + server},
		{"--host " + noSocket + " node ls", "error: no orch daemon answers on " + strings.TrimPrefix(noSocket, "unix://")},
		{"--host tcp://" + server + " node ls", "error: see `orch context`"},
		{"--host " + noSocket + " --context work node ls", "error: none of the others can be"},
		{"context rm work", "work"},
		{"context show", "default"},
		{"context rm work", "error: no context"},
	}
	for _, step := range steps {
		out, err := orch.Output(strings.Fields(step.args)...)
		want, fails := strings.CutPrefix(step.want, "error: ")
		if fails && (err == nil || !strings.Contains(err.Error(), want)) || !fails && (err != nil || !strings.Contains(out, want)) {
			t.Errorf("orch %s: %q, %v; want %q", step.args, out, err, step.want)
		}
	}
	t.Setenv(cli.ContextVariable, contexts.Local)
	if remote, err := new(cli.Daemon).Remote(); remote || err != nil {
		t.Errorf("the context %s is on another machine: %v, %v", contexts.Local, remote, err)
	}
	if _, err := orch.Output("context", "create", "work", "--from", file, "--manager", server); err != nil {
		t.Fatal(err)
	}
	t.Setenv(cli.ContextVariable, "work")
	if out, err := orch.Output("node", "ls"); err == nil || !strings.Contains(err.Error(), server) {
		t.Errorf("%s has no effect: %q, %v", cli.ContextVariable, out, err)
	}
	store := filepath.Join(home, ".orch")
	for path, want := range map[string]os.FileMode{filepath.Join(store, "contexts"): 0o700, filepath.Join(store, "contexts", "work.json"): 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s has mode %v, %v; want %v", path, info.Mode().Perm(), err, want)
		}
	}
}

// serveManager serves mux as a manager, and returns the access of an admin. Both certificates are valid for a day.
func serveManager(t *testing.T, mux *rpc.Mux) *contexts.Access {
	cluster := api.NewID(rand.Reader)
	authority, err := pki.NewAuthority(rand.Reader, cluster, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	issue := func(role api.Role) ([]byte, api.Certificate) {
		stored, storeErr := authority.Store()
		key, keyErr := pki.NewKey(rand.Reader)
		request, requestErr := pki.Request(key)
		cert, err := authority.Issue(rand.Reader, request, pki.Identity{Cluster: cluster, Role: role, Node: api.NodeID(api.NewID(rand.Reader))}, 24*time.Hour, time.Now())
		if err := errors.Join(storeErr, keyErr, requestErr, err); err != nil {
			t.Fatal(err)
		}
		return key, api.Certificate{Node: cert, Roots: [][]byte{stored.Certificate}}
	}
	own, ownErr := pki.NewCredentials(issue(api.RoleManager))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(ownErr, err); err != nil {
		t.Fatal(err)
	}
	sec, ended := &rpc.Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}, make(chan error)
	go func() {
		ended <- rpc.NewServer(mux, sec, slog.New(slog.DiscardHandler)).ServePeers(t.Context(), listener, nil)
	}()
	t.Cleanup(func() { <-ended })
	access := &contexts.Access{UserAccess: api.UserAccess{Cluster: cluster, User: api.User{Name: "ci", Role: api.UserAdmin}, Managers: []string{listener.Addr().String()}}}
	access.Key, access.Certificate = issue(api.RoleUser)
	return access
}

// The step that renews a context's certificate warns about the end of a variable's.
func TestUpkeepAfterPlanWithChanges(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallPruneImages, func(context.Context, *api.PruneImagesRequest) (*api.PrunedImages, error) {
		return &api.PrunedImages{Images: []api.PrunedImage{{ID: "old"}}}, nil
	})
	access, err := json.Marshal(serveManager(t, mux))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv(cli.HostVariable, "")
	t.Setenv(cli.ContextVariable, "")
	t.Setenv(contexts.Variable, string(access))
	_, stderr, status := orch.Run(t, t.Context(), "image", "prune", "--plan", "--exit-code")
	if status != 2 || strings.Count(stderr, "expires on") != 1 {
		t.Errorf("exit status %d: %s", status, stderr)
	}
}
