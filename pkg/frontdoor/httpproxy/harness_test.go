package httpproxy

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// patience ends each wait that would otherwise last forever.
const patience = time.Minute

// front is a front door that runs, with clients that reach it by any host name.
type front struct {
	*Door
	t       testing.TB
	stop    context.CancelFunc
	stopped chan error
	roots   *x509.CertPool
}

// start runs a front door with certificates for example.com, *.example.com and other.example. It serves
// example.com from the tasks, until a test applies another plan.
func start(t testing.TB, tasks ...api.DoorBackend) *front {
	f := prepare(t, Config{}, tasks...)
	f.run()
	return f
}

// prepare returns a front door that does not run yet.
func prepare(t testing.TB, cfg Config, tasks ...api.DoorBackend) *front {
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg.HTTP, cfg.HTTPS, cfg.QUIC = listen(), listen(), packets
	f := &front{Door: New(cfg), t: t, stopped: make(chan error, 1), roots: x509.NewCertPool()}
	f.limits.leave, f.limits.stop = 100*time.Millisecond, patience/2
	f.SetSecrets(&api.DoorSecrets{Certificates: map[string][]byte{
		"example.com": f.certificate("example.com", "sub.example.com"), "*.example.com": f.certificate("*.example.com"), "other.example": f.certificate("other.example"),
	}})
	f.apply(planFor(tasks...))
	return f
}

func (f *front) run() {
	ctx, cancel := context.WithCancel(context.Background())
	f.stop = cancel
	go func() { f.stopped <- f.Run(ctx) }()
	f.t.Cleanup(func() {
		f.stop()
		f.wait()
		f.cfg.QUIC.Close()
	})
}

// wait returns when Run has returned.
func (f *front) wait() {
	f.t.Helper()
	select {
	case err := <-f.stopped:
		if err != nil {
			f.t.Errorf("Run: %v", err)
		}
		f.stopped <- nil
	case <-time.After(patience):
		f.t.Fatal("Run did not return")
	}
}

func (f *front) apply(plan *api.DoorPlan) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := f.Apply(ctx, plan); err != nil {
		f.t.Fatal(err)
	}
}

// certificate returns a chain and its key, and makes clients trust it.
func (f *front) certificate(names ...string) []byte {
	f.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: names, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		f.t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		f.t.Fatal(err)
	}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	f.roots.AppendCertsFromPEM(cert)
	return append(cert, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})...)
}

// dial connects to the front door instead of the host: to its TLS port for port 443.
func (f *front) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	to := f.cfg.HTTP
	if _, port, _ := net.SplitHostPort(addr); port == "443" {
		to = f.cfg.HTTPS
	}
	return new(net.Dialer).DialContext(ctx, "tcp", to.Addr().String())
}

// client returns an HTTP client with connections of its own, which does not follow redirects.
func (f *front) client() *http.Client {
	transport := &http.Transport{DialContext: f.dial, TLSClientConfig: &tls.Config{RootCAs: f.roots}, ForceAttemptHTTP2: true}
	f.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: patience, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// get returns the status and the body, and fails the test without an answer.
func get(t testing.TB, c *http.Client, url string) (int, string) {
	t.Helper()
	resp, err := c.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, bodyOf(t, resp)
}

func bodyOf(t testing.TB, resp *http.Response) string {
	t.Helper()
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// task starts a server and returns it as a task that listens on port 80.
func task(t testing.TB, id api.TaskID, handler http.HandlerFunc) api.DoorBackend {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return taskAt(id, s.Listener.Addr())
}

func taskAt(id api.TaskID, addr net.Addr) api.DoorBackend {
	at := netip.MustParseAddrPort(addr.String())
	return api.DoorBackend{Task: id, Addr: at.Addr(), Ports: map[uint16]uint16{80: at.Port()}}
}

// echo answers with what a task got.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	io.WriteString(w, r.Method+" "+r.Host+r.RequestURI+" "+string(body))
}

func named(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) }
}

func planFor(tasks ...api.DoorBackend) *api.DoorPlan {
	return &api.DoorPlan{
		Routes:   []api.DoorRoute{{HTTPRoute: api.HTTPRoute{Host: "example.com", Port: 80}, Service: "web"}},
		Services: []api.DoorService{{Name: "web", Backends: tasks}},
	}
}
