package chromium

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/control"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/operate/webui/webpages"
	"github.com/orch-dev/orch/pkg/rpc"
)

// site is a real manager with a real log, and its page.
type site struct {
	*leader.Replica
	ctx           context.Context // of the test that has started it
	manager       *control.Server
	mux           *rpc.Mux    // of the manager's socket
	client        *rpc.Client // of that socket
	address, link string
	session       *webpages.Loopback
	closePage     func()
	stopRaft      func() error
	running       sync.WaitGroup
}

// newSite completes and starts a manager. Add further procedures to mux, and then call serve.
func newSite(t *testing.T, m *feature.Manager) *site {
	t.Helper()
	log, state := slog.New(slog.DiscardHandler), store.New()
	raft, err := consensus.New(consensus.Config{
		ID: nodeID(0), Dir: t.TempDir(), FSM: state, Keys: seal.NewRing(rand.Reader), Log: log,
		ElectionTimeout: api.MinElectionTimeout, // only delays the start: a single manager never loses its quorum
		Transport: consensus.NewStreamLayer(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, func(context.Context, string) (net.Conn, error) {
			return nil, errors.New("there is no other manager")
		}),
	})
	check(t, err)
	s := &site{ctx: t.Context(), Replica: &leader.Replica{Store: state, Raft: raft}, mux: rpc.NewMux(), stopRaft: sync.OnceValue(raft.Shutdown)}
	t.Cleanup(func() {
		s.running.Wait()
		check(t, s.stopRaft())
	})
	check(t, raft.Bootstrap())
	m.Node, m.Replica, m.Tracker = nodeID(0), s.Replica, leader.NewTracker()
	m.Now, m.Log, m.Rand = time.Now, log, rand.Reader
	m.NewID = func() string { return strings.ToLower(rand.Text()[:25]) }
	s.manager = control.New(control.Config{Manager: m})
	s.mux.HandlePrefix("/orch.cluster/", s.manager)
	return s
}

// serve opens the manager's socket, and the page of the admin "ada".
func (s *site) serve(t *testing.T) {
	t.Helper()
	dir, err := os.MkdirTemp("", "orch-site") // the name of a subtest is too long for a socket
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	socket := filepath.Join(dir, "socket")
	s.running.Go(func() { _ = s.manager.Observe.RecordEvents(t.Context()) })
	s.running.Go(func() {
		_ = rpc.NewServer(s.mux, &rpc.Security{Now: time.Now}, s.manager.Log).ServeLocal(t.Context(), socket, "no such group")
	})
	eventually(t, func() error {
		_, err := os.Stat(socket)
		return err
	})
	s.client = rpc.NewLocalClient(socket)
	s.session = webpages.NewLoopback(webpages.Visitor{Name: "ada", Role: api.UserAdmin})
	s.address = "http://127.0.0.1:0"
	s.openPage(t)
	s.link = s.address + "/#code=" + s.session.Code
}

// openPage serves the page until closePage is called. A further call uses the same port.
func (s *site) openPage(t *testing.T) {
	t.Helper()
	l, err := net.Listen("tcp", strings.TrimPrefix(s.address, "http://"))
	check(t, err)
	s.address = "http://" + l.Addr().String()
	ctx, cancel := context.WithCancel(s.ctx)
	s.closePage = cancel
	page := &webpages.Server{Client: s.client, Sessions: s.session, Name: "simulated", Log: s.manager.Log}
	s.running.Go(func() { _ = page.Serve(ctx, l) })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	err := try()
	for start := time.Now(); err != nil && time.Since(start) < patience; err = try() {
		time.Sleep(20 * time.Millisecond)
	}
	check(t, err)
}

func (s *site) commit(t *testing.T, plan func(*api.Snapshot) []api.Change) {
	t.Helper()
	eventually(t, func() error { // until the manager leads
		_, err := s.CommitPlan(t.Context(), func(snap *api.Snapshot) ([]api.Change, error) { return plan(snap), nil })
		return err
	})
}
