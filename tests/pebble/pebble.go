// Package pebble runs Pebble, the test server of Let's Encrypt, in the test's process. It comes with a name
// server for the names of the tests. Pebble reads its faults from the environment (PEBBLE_...) when it
// starts.
package pebble

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
)

// Server is an ACME authority.
type Server struct {
	Directory string // URL
	Roots     []byte // PEM: whom to trust at Directory
	Issuer    []byte // PEM: whom to trust at certificates from here
	DNS       *DNS   `json:"-"`

	pebble    http.Handler
	store     *db.MemoryStore
	strict    func(keyID, key string) (http.Handler, error) // Pebble that requires an external account
	mu        sync.Mutex
	requests  map[string]int
	orders    []Order
	intercept func(http.ResponseWriter, *http.Request) bool
}

// Order is an order that the authority has accepted.
type Order struct {
	Host     string
	Replaces bool // names the certificate before it
}

// Beginnings of the paths of Pebble's requests.
const (
	Directory   = wfe.DirectoryPath
	NewOrder    = "/order-plz"
	NewAccount  = "/sign-me-up"
	Account     = "/my-account/"
	Revoke      = "/revoke-cert"
	Finalize    = "/finalize-order/"
	Challenge   = "/chalZ/"
	Certificate = "/certZ/"
	RenewalInfo = "/draft-ietf-acme-ari-03/renewalInfo/"
)

// Start runs an authority on loopback until the test ends. It looks for HTTP challenges at this port.
func Start(t testing.TB, httpPort int) *Server {
	t.Helper()
	names, err := ListenDNS("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(names.Close)
	s := New(httpPort, names)
	server := httptest.NewUnstartedServer(s)
	server.Config.ErrorLog = quiet
	server.StartTLS()
	t.Cleanup(server.Close)
	s.Directory = server.URL + wfe.DirectoryPath
	s.Roots = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return s
}

var quiet = log.New(io.Discard, "", 0)

// New returns an authority that looks for HTTP challenges at a port. The caller serves it, by TLS.
func New(httpPort int, names *DNS) *Server {
	s := &Server{DNS: names, requests: make(map[string]int)}
	store := db.NewMemoryStore()
	issuer := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: 90 * 24 * 3600}})
	validation := va.New(quiet, httpPort, 0, false, names.Addr, store)
	front := wfe.New(quiet, store, validation, issuer, []string{"pebble.test"}, false, false, 0, 0)
	s.store = store
	s.pebble, s.Issuer = front.Handler(), issuer.GetRootCert(0).PEM()
	s.strict = func(keyID, key string) (http.Handler, error) {
		front := wfe.New(quiet, store, validation, issuer, []string{"pebble.test"}, false, true, 0, 0)
		return front.Handler(), store.AddExternalAccountKeyByID(keyID, key)
	}
	return s
}

// RequireAccount makes the authority register only this external account. The key is in base64url. It must be
// called before the first request.
func (s *Server) RequireAccount(keyID, key string) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pebble, err = s.strict(keyID, key)
	return err
}

// ServeHTTP answers for Pebble, and counts.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.answers(w, r) {
		return
	}
	if r.URL.Path != NewOrder {
		s.pebble.ServeHTTP(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	answer := httptest.NewRecorder()
	s.pebble.ServeHTTP(answer, r)
	if answer.Code == http.StatusCreated {
		s.record(body)
	}
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	_, _ = w.Write(answer.Body.Bytes())
}

// answers counts a request, and reports whether the function of Intercept has answered it.
func (s *Server) answers(w http.ResponseWriter, r *http.Request) bool {
	s.mu.Lock()
	if r.Method == http.MethodPost {
		s.requests[r.URL.Path]++
	}
	intercept := s.intercept
	s.mu.Unlock()
	return intercept != nil && intercept(w, r)
}

// record remembers an order, given the signed request for it.
func (s *Server) record(body []byte) {
	var signed struct{ Payload string }
	var request struct {
		Identifiers []struct{ Value string }
		Replaces    string
	}
	if json.Unmarshal(body, &signed) != nil {
		return
	}
	payload, err := base64.RawURLEncoding.DecodeString(signed.Payload)
	if err != nil || json.Unmarshal(payload, &request) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.orders = append(s.orders, Order{request.Identifiers[0].Value, request.Replaces != ""})
}

// Orders returns the orders that the authority has accepted.
func (s *Server) Orders() []Order {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.orders)
}

// Revoked reports whether the authority has revoked a certificate (DER), and with which reason of RFC 5280.
func (s *Server) Revoked(der []byte) (reason uint, revoked bool) {
	entry := s.store.GetRevokedCertificateByDER(der)
	if entry == nil || entry.Reason == nil {
		return 0, entry != nil
	}
	return *entry.Reason, true
}

// Requests counts the POST requests whose path begins like this.
func (s *Server) Requests(path string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := 0
	for p, n := range s.requests {
		if strings.HasPrefix(p, path) {
			count += n
		}
	}
	return count
}

// Intercept lets a function answer requests in place of Pebble. It returns whether it did; nil: none.
func (s *Server) Intercept(answer func(http.ResponseWriter, *http.Request) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.intercept = answer
}
