package proxies

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/frontdoor/httpproxy"
	"github.com/orch-dev/orch/tests/need"
)

type labels = map[string]string

// stack has the labels of services, by name.
type stack map[string]labels

// reachedHeader marks the answers of the service.
const reachedHeader = "X-Reached"

// startService starts the program of all services, and returns its port. Its path /verify is a login server.
func startService(t *testing.T) uint16 {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/verify" {
			w.Header().Set(reachedHeader, "yes")
		} else if r.Header.Get("Cookie") != "session=good" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(s.Close)
	return netip.MustParseAddrPort(s.Listener.Addr().String()).Port()
}

// hashOf returns the hash of a password. All have the same user, because Caddy takes a second for unknown ones.
func hashOf(t *testing.T, password string) string {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	must(t, err)
	return string(hash)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	return l
}

func freeAddress(t *testing.T) string {
	l := listen(t)
	defer l.Close()
	return l.Addr().String()
}

// deploy converts the stacks one after the other, as orch deploy does.
func deploy(t *testing.T, stacks []stack) (*api.DoorPlan, *api.DoorSecrets) {
	plan, secrets := &api.DoorPlan{}, &api.DoorSecrets{Users: map[string][]byte{}, Certificates: map[string][]byte{}}
	var deployed []api.Service
	for i, s := range stacks {
		type service struct {
			Image  string `json:"image"`
			Labels labels `json:"labels"`
		}
		services := map[string]service{}
		for name, l := range s {
			services[name] = service{"app:1", l}
		}
		text, err := json.Marshal(services)
		must(t, err)
		file := "x-orch: {http: labels}\nservices: " + strings.ReplaceAll(string(text), "$", "$$")
		project, err := compose.Load(t.Context(), fmt.Sprint("stack", i), []compose.Source{{Name: "compose.yaml", Content: []byte(file)}},
			compose.Options{WorkingDir: t.TempDir(), Deployed: func() ([]api.Service, error) { return deployed, nil }})
		must(t, err)
		for _, f := range project.Files {
			secrets.Users[f.Name] = f.Data
		}
		for _, spec := range project.Services {
			deployed = append(deployed, api.Service{Stack: project.Stack, Spec: spec})
			plan.Services = append(plan.Services, api.DoorService{Name: spec.Name, Backends: []api.DoorBackend{{Task: "task", Addr: netip.MustParseAddr("127.0.0.1")}}})
			for _, r := range spec.HTTP {
				plan.Routes = append(plan.Routes, api.DoorRoute{HTTPRoute: r, Service: spec.Name})
			}
		}
	}
	api.SortRoutes(plan.Routes)
	return plan, secrets
}

// startDoor starts a front door for the stacks, with a certificate for the host names.
func startDoor(t *testing.T, stacks []stack, hosts []string) *proxy {
	plan, secrets := deploy(t, stacks)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: hosts, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	for _, host := range hosts {
		secrets.Certificates[host] = append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})...)
	}
	cfg := httpproxy.Config{HTTP: listen(t), HTTPS: listen(t)}
	d := httpproxy.New(cfg)
	d.SetSecrets(secrets)
	must(t, d.Apply(t.Context(), plan))
	done := make(chan error, 1)
	go func() { done <- d.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	return newProxy(t, "https", cfg.HTTPS.Addr().String())
}

// traefikProgram returns the path of this machine's Traefik, or else of the one that `make deps` installs.
func traefikProgram(t *testing.T) string {
	path, err := exec.LookPath("traefik")
	if err != nil {
		path, err = exec.LookPath("/var/cache/orch-tests/traefik/bin/traefik")
	}
	need.FromConda(t, "Traefik", err == nil)
	return path
}

// run starts a program with the files in a directory of its own, and waits until it is ready.
func run(t *testing.T, files map[string]string, ready func() bool, command ...string) {
	dir := t.TempDir()
	for name, content := range files {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	var output bytes.Buffer
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, []string{"HOME=" + dir}, &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	ended := make(chan struct{})
	go func() { _ = cmd.Wait(); close(ended) }()
	t.Cleanup(func() {
		if <-ended; t.Failed() {
			t.Logf("%s printed:\n%.3000s", command[0], &output)
		}
	})
	for limit := time.After(2 * time.Minute); !ready(); {
		select {
		case <-ended:
			t.Fatal(command[0], "has ended")
		case <-limit:
			t.Fatal(command[0], "does not serve")
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// request is what a client sends.
type request struct {
	client, method, host, target string
	user                         string // the password ada or bob, or sso for a cookie
	header                       string // the value of X-Key
}

// proxy is a port of a proxy, with connections from each client address.
type proxy struct {
	t               *testing.T
	scheme, address string
	clients         map[string]*http.Transport
}

func newProxy(t *testing.T, scheme, address string) *proxy {
	return &proxy{t, scheme, address, map[string]*http.Transport{}}
}

// verdict is what became of a request.
type verdict struct {
	status  int // 0: no answer
	reached bool
}

func (p *proxy) send(r request) verdict {
	transport := p.clients[r.client]
	if transport == nil {
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(r.client)}}
		transport = &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return dialer.DialContext(ctx, "tcp", p.address)
			},
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // Traefik makes up a certificate
			IdleConnTimeout: time.Minute,
		}
		p.clients[r.client] = transport
	}
	req, err := http.NewRequestWithContext(p.t.Context(), r.method, p.scheme+"://"+r.host+r.target, nil)
	must(p.t, err)
	if r.user == "sso" {
		req.Header.Set("Cookie", "session=good")
	} else if r.user != "" {
		req.SetBasicAuth("user", r.user)
	}
	if r.header != "" {
		req.Header.Set("X-Key", r.header)
	}
	req.Header.Set("X-Forwarded-For", "127.0.0.2") // which nobody may believe
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return verdict{}
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return verdict{resp.StatusCode, resp.Header.Get(reachedHeader) != ""}
}

func (p *proxy) close() {
	for _, transport := range p.clients {
		transport.CloseIdleConnections()
	}
}

func (p *proxy) serves(host string) bool {
	return p.send(request{client: "127.0.0.1", method: http.MethodGet, host: host, target: "/"}).reached
}
