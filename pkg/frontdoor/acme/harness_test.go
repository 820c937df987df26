package acme

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/tests/pebble"
)

var loopback = netip.MustParseAddr("127.0.0.1")

// TestMain turns off what Pebble does at random. Each of these behaviours has a test of its own.
func TestMain(m *testing.M) {
	os.Setenv("PEBBLE_VA_NOSLEEP", "1")
	os.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	os.Setenv("PEBBLE_AUTHZREUSE", "0")
	m.Run()
}

// replica is the cluster's state without Raft.
type replica struct {
	*store.Store
	mu    sync.Mutex
	index api.Index
}

func (r *replica) CommitPlan(ctx context.Context, plan func(*api.Snapshot) ([]api.Change, error)) (api.Index, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ctx.Err() != nil {
		return 0, ctx.Err() // Raft answers the same to a manager that does not lead any more
	}
	changes, err := plan(r.Snapshot())
	if err != nil || len(changes) == 0 {
		return r.index, err
	}
	data, err := store.Encode(changes)
	if err != nil {
		return 0, err
	}
	r.index++
	if err, failed := r.Apply(r.index, data).(error); failed {
		return 0, err
	}
	return r.index, nil
}

// world is a cluster with a front door, an authority and a name server.
type world struct {
	*testing.T
	*pebble.Server
	state   *replica
	port    string      // of the front door
	deaf    atomic.Bool // the front door does not answer the authority
	slow    atomic.Bool // the front door lets the authority wait
	visited atomic.Bool // the authority has called the front door

	adjust func(*Manager) // changes each new leader; may be nil

	tlsPort string // of the front door
	// stale is the state whose certificates the front door serves; nil: the present one.
	stale      atomic.Pointer[api.Snapshot]
	handshakes atomic.Int32

	mu    sync.Mutex
	ahead time.Duration // of the managers' clock
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{T: t, state: &replica{Store: store.New()}}
	door := httptest.NewServer(http.HandlerFunc(func(res http.ResponseWriter, req *http.Request) {
		validation := strings.Contains(req.UserAgent(), "Pebble")
		if validation {
			w.visited.Store(true)
			wait.Poll(t.Context(), poll, func() bool { return !w.slow.Load() })
		}
		if validation && w.deaf.Load() {
			http.NotFound(res, req)
			return
		}
		fmt.Fprint(res, path.Base(req.URL.Path), ".", certs.Settings(w.state.Snapshot()).Thumbprint)
	}))
	t.Cleanup(door.Close)
	at := door.Listener.Addr().(*net.TCPAddr)
	w.port = fmt.Sprint(at.Port)
	w.serveCertificates()
	w.Server = pebble.Start(t, at.Port)
	authority, err := pki.NewAuthority(rand.Reader, "c", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	stored, err := authority.Store()
	if err != nil {
		t.Fatal(err)
	}
	w.commit(
		api.Change{Cluster: &api.Cluster{ID: "c", Authority: stored, HTTP: &api.HTTPSettings{Directory: w.Directory, Roots: w.Roots}}},
		api.Change{Node: &api.Node{ID: "n1", Addr: loopback, State: api.NodeReady}},
		api.Change{Task: &api.Task{ID: "door", NodeID: "n1", Spec: api.TaskSpec{Door: true}, Endpoint: api.Endpoint{Addr: loopback, State: api.EndpointReady}}},
	)
	return w
}

// serveCertificates runs the front door's port for TLS.
func (w *world) serveCertificates() {
	door := httptest.NewUnstartedServer(http.NotFoundHandler())
	door.Config.ErrorLog = log.New(io.Discard, "", 0)
	door.TLS = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		defer w.handshakes.Add(1)
		snap := cmp.Or(w.stale.Load(), w.state.Snapshot())
		_, zone, _ := strings.Cut(hello.ServerName, ".")
		bundle := certs.State(snap, hello.ServerName).PEM
		if bundle == nil {
			bundle = certs.State(snap, "*."+zone).PEM
		}
		pair, err := tls.X509KeyPair(bundle, bundle)
		return &pair, err
	}}
	door.StartTLS()
	w.Cleanup(door.Close)
	w.tlsPort = fmt.Sprint(door.Listener.Addr().(*net.TCPAddr).Port)
}

func (w *world) commit(changes ...api.Change) {
	w.Helper()
	if _, err := w.state.CommitPlan(w.Context(), func(*api.Snapshot) ([]api.Change, error) { return changes, nil }); err != nil {
		w.Fatal(err)
	}
}

// set changes the front door's settings.
func (w *world) set(change func(*api.HTTPSettings)) {
	w.Helper()
	cluster := *w.state.Snapshot().Cluster
	settings := *cluster.HTTP
	change(&settings)
	cluster.HTTP = &settings
	w.commit(api.Change{Cluster: &cluster})
}

// route creates or changes the only service, so that it has these routes. All names point to the cluster.
func (w *world) route(routes ...api.HTTPRoute) {
	w.Helper()
	for _, route := range routes {
		for _, host := range append([]string{route.Host}, route.Redirect...) {
			w.DNS.Set(host, loopback)
		}
	}
	svc := api.Service{ID: "web"}
	if old := w.state.Snapshot().Services["web"]; old != nil {
		svc = *old
	}
	svc.Spec = api.ServiceSpec{Name: "web", HTTP: routes}
	w.commit(api.Change{Service: &svc})
}

func (w *world) now() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Add(w.ahead)
}

// pass lets time pass for the managers, which notice it at the next change of the state.
func (w *world) pass(d time.Duration) {
	w.mu.Lock()
	w.ahead += d
	w.mu.Unlock()
	node := *w.state.Snapshot().Nodes["n1"]
	node.Hostname += "'"
	w.commit(api.Change{Node: &node})
}

// lead runs a manager that leads, until the test ends or calls stop.
func (w *world) lead() (stop func()) {
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, w.DNS.Addr)
	}}
	m := New(Config{
		State: w.state, Acked: func(s *api.Snapshot, _ time.Time) api.Index { return s.Index },
		Rand: rand.Reader, Now: w.now, Log: slog.New(slog.NewTextHandler(w.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	m.httpPort, m.asking = w.port, 100*time.Millisecond
	m.tlsPort = w.tlsPort
	m.lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
		return resolver.LookupNetIP(ctx, "ip4", host)
	}
	m.servers = func(context.Context, string) ([]string, error) { return []string{w.DNS.Addr}, nil }
	m.resolvers = func() []string { return []string{w.DNS.Addr} }
	m.polling, m.lag = poll, wait.Backoff{}
	if w.adjust != nil {
		w.adjust(m)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.Run(ctx)
	}()
	stop = func() {
		cancel()
		<-done
	}
	w.Cleanup(stop)
	return stop
}

const (
	poll = 10 * time.Millisecond
	// waitLimit ends the waits of a test that fails. It is shorter than the managers' pause after a refusal.
	waitLimit = 50 * time.Second
)

// until waits for a condition outside the cluster's state.
func (w *world) until(what string, holds func() bool) {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), waitLimit)
	defer cancel()
	if !wait.Poll(ctx, poll, holds) {
		w.Fatalf("timeout: %s", what)
	}
}

// await waits until the state of a name's certificate satisfies a condition.
func (w *world) await(host, what string, is func(*api.CertificateState) bool) api.CertificateState {
	w.Helper()
	timeout := time.After(waitLimit)
	for {
		changed := w.state.Changed()
		state := certs.State(w.state.Snapshot(), host)
		if is(&state) {
			return state
		}
		select {
		case <-changed:
		case <-timeout:
			w.Fatalf("%s: timeout: %s; problem %q, order %q", host, what, state.Problem, state.Order)
		}
	}
}

func hasCertificate(s *api.CertificateState) bool {
	return s.PEM != nil && s.Problem == "" && s.Order == ""
}

func hasProblem(text string) func(*api.CertificateState) bool {
	return func(s *api.CertificateState) bool { return strings.Contains(s.Problem, text) }
}
