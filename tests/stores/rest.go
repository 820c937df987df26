package stores

import (
	"bufio"
	"io"
	"net"
	"os/exec"
	"regexp"
	"sync"
	"syscall"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// The passwords of the two servers of a REST.
const (
	FullPassword   = "orch-test-full-login"
	AppendPassword = "orch-test-append/only:login"
)

// REST is two runs of `rclone serve restic` on one directory.
type REST struct {
	// Full allows everything. AppendOnly deletes nothing but locks.
	Full, AppendOnly *Server
	// Dir has the repositories, each under its name.
	Dir string
}

// StartREST starts the servers, or skips the test without rclone.
func StartREST(t testing.TB, place Place) *REST {
	t.Helper()
	dir := t.TempDir()
	return &REST{
		Full:       startRclone(t, place, dir, "manager", FullPassword),
		AppendOnly: startRclone(t, place, dir, "worker", AppendPassword, "--append-only"),
		Dir:        dir,
	}
}

var rcloneAddr = regexp.MustCompile(`http://(127\.0\.0\.1:\d+)/`)

// startRclone runs rclone on loopback, behind a Server.
func startRclone(t testing.TB, place Place, dir, user, password string, flags ...string) *Server {
	t.Helper()
	// Without its cache, each rclone sees what the other one writes and deletes.
	args := []string{"serve", "restic", dir, "--config=", "--addr=127.0.0.1:0", "--cache-objects=false", "--user=" + user, "--pass=" + password}
	rclone := exec.Command(need.Program(t, "rclone"), append(args, flags...)...)
	log, err := rclone.StderrPipe()
	if err == nil {
		err = rclone.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = rclone.Process.Signal(syscall.SIGKILL)
		_ = rclone.Wait()
	})
	inner := awaitAddr(t, log)
	go func() { _, _ = io.Copy(io.Discard, log) }()
	s := start(t, place, func(l net.Listener) {
		var relays sync.WaitGroup
		defer relays.Wait()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { relay(c, inner) })
		}
	})
	addr := s.addr.String()
	s.location = func(name string) api.StoreLocation {
		return api.StoreLocation{Repository: "rest:http://" + addr + "/" + name,
			Env: map[string]string{"RESTIC_REST_USERNAME": user, "RESTIC_REST_PASSWORD": password}}
	}
	return s
}

// awaitAddr reads rclone's log up to the line with its address.
func awaitAddr(t testing.TB, log io.Reader) string {
	t.Helper()
	lines := bufio.NewScanner(log)
	var last string
	for lines.Scan() {
		last = lines.Text()
		if match := rcloneAddr.FindStringSubmatch(last); match != nil {
			return match[1]
		}
	}
	t.Fatalf("rclone has not started: %s", last)
	return ""
}

// relay connects a client with a server until one of them closes its connection.
func relay(client net.Conn, addr string) {
	defer client.Close()
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, client)
		server.Close()
	}()
	_, _ = io.Copy(client, server)
}
