package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/lab"
)

// slowEngine returns a socket of the tests' engine on which `docker info` takes delay.
func slowEngine(t *testing.T, delay time.Duration) (socket string) {
	t.Helper()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "docker.sock"))
	mustDo(t, err)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", "engine"
			if strings.HasSuffix(r.In.URL.Path, "/info") {
				wait.Sleep(r.In.Context(), delay)
			}
		},
		Transport:    &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return docker.Dialer()(ctx) }},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	server := &http.Server{Handler: proxy}
	go func() { _ = server.Serve(l) }() // ends with Close
	t.Cleanup(func() { server.Close() })
	return "unix://" + l.Addr().String()
}

// slowDataPlane makes the next start of a node's data plane take delay longer. After the loading of its programs, the
// data plane reads a file, and this function puts a pipe in that file's place. delayed waits until the daemon has read it.
func slowDataPlane(t *testing.T, n *lab.Node, delay time.Duration) (delayed func()) {
	t.Helper()
	path := filepath.Join(n.RunDir, "frontends.json")
	mustDo(t, os.RemoveAll(path))
	mustDo(t, unix.Mkfifo(path, 0o600))
	read := make(chan error, 1)
	go func() {
		pipe, err := os.OpenFile(path, os.O_WRONLY, 0) // returns when the daemon opens the file
		if err == nil {
			defer pipe.Close()
			time.Sleep(delay)
			err = os.Remove(path)
		}
		read <- err
	}()
	return func() {
		t.Helper()
		select {
		case err := <-read:
			mustDo(t, err)
		default:
			t.Error("the data plane has started without the delay")
		}
	}
}

// A machine becomes a manager although it needs longer for its eBPF programs than the managers may be silent. The cluster
// learns about its engine, which needs seconds for each description.
func TestSlowMachine(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Nodes: 2, Managers: 1, Datapath: lab.DatapathTC, Engines: map[string]string{"n2": slowEngine(t, 4*time.Second)}})
	c.run(t, "n2", "leave")
	slow, err := c.Find("n2")
	mustDo(t, err)
	token := strings.TrimSpace(c.run(t, "n1", "join-token", "manager", "-q"))
	delayed := slowDataPlane(t, slow, 16*time.Second)
	if out, err := c.Orch(t.Context(), "n2", "join", token); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	delayed()
	await(t, patience, "both nodes vote, and have an engine", func() error {
		nodes, err := list[api.NodeEntry](t.Context(), c, "n1", "node", "ls")
		for _, n := range nodes {
			if !n.Voter || n.Info.EngineVersion == "" {
				return fmt.Errorf("%s votes: %t, and has the engine %q", n.Hostname, n.Voter, n.Info.EngineVersion)
			}
		}
		return err
	})
}
