// Package stores runs servers for the stores of backups until a test ends: S3 in the test's process, and the
// distribution's sshd for SFTP and rclone for REST. A test can stop them, make them hang or slow them down.
//
// For the nodes of a lab, start a server with Place{Addr: lab.ClientAddr, In: theLab.InClient}.
package stores

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// Place says where a server listens. The zero value is loopback.
type Place struct {
	Addr netip.Addr
	// In runs a function in the network namespace of Addr. Nil: the test's own.
	In func(func() error) error
}

// Server is what all servers have in common.
type Server struct {
	t        testing.TB
	place    Place
	addr     netip.AddrPort
	serve    func(net.Listener)
	location func(name string) api.StoreLocation
	serving  sync.WaitGroup

	mu       sync.Mutex
	changed  *sync.Cond
	listener net.Listener // nil: stopped
	conns    map[*conn]bool
	hangs    bool
	rate     int
}

// start listens on a free port.
func start(t testing.TB, place Place, serve func(net.Listener)) *Server {
	t.Helper()
	if !place.Addr.IsValid() {
		place.Addr = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	if place.In == nil {
		place.In = func(f func() error) error { return f() }
	}
	s := &Server{t: t, place: place, addr: netip.AddrPortFrom(place.Addr, 0), serve: serve, conns: map[*conn]bool{}}
	s.changed = sync.NewCond(&s.mu)
	s.Resume()
	t.Cleanup(s.Stop)
	return s
}

// Location returns the location of a repository on the server, with credentials. Each name is another repository.
func (s *Server) Location(name string) api.StoreLocation { return s.location(name) }

// Args returns Location as arguments of orch: the location, and then the flags to log in.
func (s *Server) Args(name string) []string {
	s.t.Helper()
	l := s.Location(name)
	args := []string{l.Repository}
	for _, variable := range slices.Sorted(maps.Keys(l.Env)) {
		args = append(args, "--env", variable+"="+l.Env[variable])
	}
	dir := s.t.TempDir()
	for _, file := range [][2]string{{"ssh-key", l.SSHKey}, {"known-hosts", l.KnownHosts}, {"ca-cert", l.CACert}} {
		if file[1] != "" {
			args = append(args, "--"+file[0], write(s.t, dir, file[0], file[1]))
		}
	}
	return args
}

// Stop closes all connections and refuses new ones, until Resume. The server keeps its data.
func (s *Server) Stop() {
	s.mu.Lock()
	listener, conns := s.listener, slices.Collect(maps.Keys(s.conns))
	s.listener = nil
	s.mu.Unlock()
	if listener != nil {
		listener.Close()
	}
	for _, c := range conns {
		c.Close()
	}
	s.serving.Wait()
}

// Hang makes the server accept connections but neither read nor answer, until Resume.
func (s *Server) Hang() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hangs = true
}

// Throttle limits each connection to a number of bytes a second in each direction, until Resume.
func (s *Server) Throttle(rate int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rate = rate
}

// Resume undoes Stop, Hang and Throttle. The port stays the same.
func (s *Server) Resume() {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hangs, s.rate = false, 0
	s.changed.Broadcast()
	if s.listener != nil {
		return
	}
	err := s.place.In(func() (err error) {
		s.listener, err = net.Listen("tcp", s.addr.String())
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.addr = netip.AddrPortFrom(s.place.Addr, uint16(s.listener.Addr().(*net.TCPAddr).Port))
	l := listener{s.listener, s}
	s.serving.Go(func() { s.serve(l) })
}

// listener accepts connections that obey the server's switches.
type listener struct {
	net.Listener
	server *Server
}

func (l listener) Accept() (net.Conn, error) {
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s := l.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener != l.Listener {
		return nil, errors.Join(net.ErrClosed, inner.Close())
	}
	c := &conn{inner, s}
	s.conns[c] = true
	return c, nil
}

type conn struct {
	net.Conn
	server *Server
}

// delay holds n bytes for as long as the switches say.
func (c *conn) delay(n int) {
	s := c.server
	s.mu.Lock()
	for s.hangs && s.conns[c] {
		s.changed.Wait()
	}
	rate := s.rate
	s.mu.Unlock()
	if rate > 0 {
		time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
	}
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 64<<10)])
	c.delay(n)
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	c.delay(len(p))
	return c.Conn.Write(p)
}

func (c *conn) Close() error {
	err := c.Conn.Close()
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	delete(c.server.conns, c)
	c.server.changed.Broadcast()
	return err
}

func write(t testing.TB, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Restic returns the path of the distribution's restic.
func Restic(t testing.TB) string { return need.Program(t, "restic") }

// EachRestic runs a subtest with the distribution's restic and with conda-forge's. ORCH_RESTICS=PATH:PATH names other
// programs instead.
func EachRestic(t *testing.T, test func(t *testing.T, program string)) {
	const current = "/var/cache/orch-tests/restic/bin/restic"
	paths := cmp.Or(os.Getenv("ORCH_RESTICS"), "restic:"+current)
	for _, path := range filepath.SplitList(paths) {
		version, err := exec.Command(path, "version").Output()
		name, _, _ := strings.Cut(string(version), " compiled")
		t.Run(name, func(t *testing.T) {
			if path == current {
				need.FromConda(t, "a current restic", err == nil)
			}
			test(t, need.Program(t, path))
		})
	}
}
