package acme

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/mholt/acmez/v3/acme"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/tests/pebble"
)

// verify checks that a certificate serves its name, for clients that trust these roots.
func verify(t *testing.T, host string, state api.CertificateState, roots *x509.CertPool, now time.Time) *x509.Certificate {
	t.Helper()
	pair, err := tls.X509KeyPair(state.PEM, state.PEM)
	if err != nil {
		t.Fatal(err)
	}
	between := x509.NewCertPool()
	between.AppendCertsFromPEM(state.PEM)
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: between, CurrentTime: now}); err != nil {
		t.Errorf("%s: clients refuse the certificate: %v", host, err)
	}
	return pair.Leaf
}

func (w *world) roots() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(w.Issuer)
	return pool
}

// Each host name gets its certificate with one order, though the authority refuses good nonces. The
// certificate is renewed when the authority says so.
func TestOrder(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.refuseNonces()
	w.route(api.HTTPRoute{Host: "app.example.com", Redirect: []string{"www.example.com"}})
	w.lead()
	for _, host := range []string{"app.example.com", "www.example.com"} {
		state := w.await(host, "a certificate", hasCertificate)
		leaf := verify(t, host, state, w.roots(), w.now())
		if life := leaf.NotAfter.Sub(leaf.NotBefore); state.RenewAt.Before(leaf.NotBefore.Add(life/2)) || state.RenewAt.After(leaf.NotAfter) {
			t.Errorf("%s: renewal at %s of a certificate until %s", host, state.RenewAt, leaf.NotAfter)
		}
	}
	if n := w.Requests(pebble.NewAccount); n < 1 {
		t.Errorf("%d accounts", n)
	}
}

// refuseNonces lets the authority refuse the nonce of the first two requests to each path.
func (w *world) refuseNonces() {
	w.Intercept(func(res http.ResponseWriter, req *http.Request) bool {
		if req.Method != http.MethodPost || w.Requests(req.URL.Path) > 2 {
			return false
		}
		res.Header().Set("Content-Type", "application/problem+json")
		res.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(res, `{"type": "urn:ietf:params:acme:error:badNonce"}`)
		return true
	})
}

// expect compares the orders that the authority has accepted.
func (w *world) expect(orders ...pebble.Order) {
	w.Helper()
	if diff := cmp.Diff(orders, w.Orders(), cmpopts.EquateEmpty()); diff != "" {
		w.Errorf("orders (-want +got):\n%s", diff)
	}
}

const (
	host = "app.example.com"
	day  = 24 * time.Hour
	// authorization begins the path at which Pebble tells the result of a validation.
	authorization = "/authZ/"
)

// refuse lets the authority refuse requests whose path begins like this.
func (w *world) refuse(path, kind string, status int, header http.Header) {
	w.Intercept(func(res http.ResponseWriter, req *http.Request) bool {
		if !strings.HasPrefix(req.URL.Path, path) {
			return false
		}
		maps.Copy(res.Header(), header)
		res.Header().Set("Content-Type", "application/problem+json")
		res.WriteHeader(status)
		fmt.Fprintf(res, `{"type": "urn:ietf:params:acme:error:%s", "detail": "%s says the test"}`, kind, kind)
		return true
	})
}

// A leader that is lost at any step of an order leaves it to the next one. The authority sees one order.
func TestLeaderLost(t *testing.T) {
	t.Parallel()
	for _, path := range []string{pebble.Challenge, pebble.Finalize, pebble.Certificate} {
		t.Run(strings.Trim(path, "/"), func(t *testing.T) {
			w := newWorld(t)
			reached := make(chan struct{}, 100)
			w.Intercept(func(_ http.ResponseWriter, req *http.Request) bool {
				if !strings.HasPrefix(req.URL.Path, path) {
					return false
				}
				reached <- struct{}{}
				_, _ = io.Copy(io.Discard, req.Body) // so that the end of the connection is noticed
				<-req.Context().Done()
				return true
			})
			w.route(api.HTTPRoute{Host: host})
			stop := w.lead()
			select {
			case <-reached:
			case <-time.After(waitLimit):
				t.Fatal("timeout: the order gets there")
			}
			stop()
			w.Intercept(nil)
			w.lead()
			verify(t, host, w.await(host, "a certificate", hasCertificate), w.roots(), w.now())
			w.expect(pebble.Order{Host: host})
		})
	}
}

// The authority takes long to validate, and the leader is lost meanwhile.
func TestSlowValidation(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.slow.Store(true)
	w.route(api.HTTPRoute{Host: host})
	stop := w.lead()
	w.await(host, "an order", func(s *api.CertificateState) bool { return s.Order != "" })
	w.until("the authority validates", w.visited.Load)
	stop()
	asked := w.Requests(authorization)
	w.lead()
	w.until("the next leader waits for the result", func() bool { return w.Requests(authorization) > asked+1 })
	w.slow.Store(false)
	w.await(host, "a certificate", hasCertificate)
	w.expect(pebble.Order{Host: host})
}

// A certificate is renewed when its time has come, or when the authority wants it. The order names the
// certificate that it replaces.
func TestRenewal(t *testing.T) {
	t.Parallel()
	checkRenewal(t)
}

// The authority may remember that it has validated a name.
func TestRenewalWithoutValidation(t *testing.T) {
	t.Setenv("PEBBLE_AUTHZREUSE", "100")
	checkRenewal(t)
}

func checkRenewal(t *testing.T) {
	w := newWorld(t)
	w.route(api.HTTPRoute{Host: host})
	w.lead()
	first := w.await(host, "a certificate", hasCertificate)
	w.pass(first.RenewAt.Sub(w.now()) + time.Second)
	renewed := func(old api.CertificateState) api.CertificateState {
		return w.await(host, "a new certificate", func(s *api.CertificateState) bool { return hasCertificate(s) && !bytes.Equal(s.PEM, old.PEM) })
	}
	second := renewed(first)
	urgent, err := acme.ARIUniqueIdentifier(leafOf(second.PEM))
	if err != nil {
		t.Fatal(err)
	}
	w.Intercept(func(res http.ResponseWriter, req *http.Request) bool {
		if !strings.HasPrefix(req.URL.Path, pebble.RenewalInfo) || path.Base(req.URL.Path) != urgent {
			return false
		}
		res.Header().Set("Content-Type", "application/json")
		fmt.Fprint(res, `{"suggestedWindow": {"start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00Z"}}`)
		return true
	})
	w.await(host, "an earlier renewal", func(s *api.CertificateState) bool { return s.RenewAt.Before(second.RenewAt) })
	w.pass(second.NotAfter.Sub(second.NotBefore)/30 + time.Second)
	renewed(second)
	w.expect(pebble.Order{Host: host}, pebble.Order{Host: host, Replaces: true}, pebble.Order{Host: host, Replaces: true})
}

// After a rate limit nobody asks again before the authority allows it, also not the next leader.
func TestRateLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.refuse(pebble.NewOrder, "rateLimited", http.StatusTooManyRequests, http.Header{"Retry-After": {"7200"}})
	w.route(api.HTTPRoute{Host: host})
	stop := w.lead()
	state := w.await(host, "a problem", hasProblem("refuses: rateLimited says the test"))
	if left := state.RetryAt.Sub(w.now()); left < 119*time.Minute || left > 121*time.Minute {
		t.Errorf("the next attempt is in %v", left)
	}
	stop()
	w.Intercept(nil)
	asked := w.Requests("/")
	w.lead()
	w.pass(time.Hour)
	w.route(api.HTTPRoute{Host: host}, api.HTTPRoute{Host: "other.example.com"})
	w.await("other.example.com", "a certificate of another name", hasCertificate)
	w.expect(pebble.Order{Host: "other.example.com"})
	if asked == w.Requests("/") {
		t.Error("the requests are not counted")
	}
	w.pass(time.Hour)
	w.await(host, "a certificate", hasCertificate)
}

// A refused name gets a new order later; a lost account is registered again.
func TestRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.deaf.Store(true)
	w.route(api.HTTPRoute{Host: host})
	w.lead()
	if state := w.await(host, "a rejected challenge", hasProblem("refuses: ")); state.Order != "" || state.Failures != 1 {
		t.Errorf("after the rejection: order %q, %d failures", state.Order, state.Failures)
	}
	w.deaf.Store(false)
	w.refuse(pebble.NewOrder, "accountDoesNotExist", http.StatusBadRequest, nil)
	w.pass(10 * time.Minute)
	w.await(host, "a lost account", hasProblem("no longer knows the cluster's account"))
	accounts := w.Requests(pebble.NewAccount)
	w.Intercept(nil)
	w.pass(10 * time.Minute)
	w.await(host, "a certificate", hasCertificate)
	if w.Requests(pebble.NewAccount) == accounts {
		t.Error("the account was not registered again")
	}
	w.expect(pebble.Order{Host: host}, pebble.Order{Host: host})
}

// No order is made for a name that does not point to the cluster.
func TestPointsElsewhere(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.route(api.HTTPRoute{Host: host})
	w.DNS.Set(host)
	w.lead()
	w.await(host, "no address", hasProblem(host+" has no address: create a DNS record"))

	elsewhere, err := net.Listen("tcp", "127.0.0.2:"+w.port)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	_ = server.Listener.Close()
	server.Listener = elsewhere
	server.Start()
	defer server.Close()
	w.DNS.Set(host, loopback, netip.MustParseAddr("127.0.0.2"))
	w.pass(time.Minute)
	w.await(host, "another server", hasProblem("127.0.0.2, where something else than this cluster's front door answers (404 Not Found)"))
	w.expect()

	w.DNS.Set(host, loopback)
	w.pass(10 * time.Minute)
	w.await(host, "a certificate", hasCertificate)
	w.expect(pebble.Order{Host: host})

	// Nothing answers at an address that is no node's: from outside, that may be different.
	w.route(api.HTTPRoute{Host: "nat.example.com"})
	w.DNS.Set("nat.example.com", netip.MustParseAddr("127.0.0.3"))
	w.pass(day)
	w.await("nat.example.com", "the authority's answer", hasProblem("refuses: "))
}

// A name has a certificate of the front door's own authority until the authority's arrives.
func TestInterim(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.route(api.HTTPRoute{Host: host})
	w.DNS.Set(host)
	w.lead()
	state := w.await(host, "an interim certificate and a problem", func(s *api.CertificateState) bool { return s.Interim != nil && s.Problem != "" })
	roots := x509.NewCertPool()
	root, err := x509.ParseCertificate(certs.OwnAuthority(w.state.Snapshot()).Certificate)
	if err != nil {
		t.Fatal(err)
	}
	roots.AddCert(root)
	verify(t, host, *state.Interim, roots, w.now())
	if state.PEM != nil || state.Tried != w.Directory || state.Failures != 1 {
		t.Errorf("the interim certificate disturbs the order: %+v", state)
	}
	w.DNS.Set(host, loopback)
	w.pass(10 * time.Minute)
	state = w.await(host, "a certificate", hasCertificate)
	verify(t, host, state, w.roots(), w.now())
	if state.Interim != nil {
		t.Error("the interim certificate stays")
	}
	w.expect(pebble.Order{Host: host})
}

// A wildcard needs a record in its zone, which is removed again.
func TestWildcard(t *testing.T) {
	w := newWorld(t)
	w.writeZone(fmt.Sprintf(`{"nameserver": %q}`, w.DNS.Addr))
	w.route(api.HTTPRoute{Host: "*.example.com"})
	w.lead()
	verify(t, "any.example.com", w.await("*.example.com", "a certificate", hasCertificate), w.roots(), w.now())
	if records, updates := w.DNS.Records(); len(records) > 0 || updates != 2 {
		t.Errorf("after %d updates the zone has %v", updates, records)
	}
}

// Names that are not public need no authority outside. After a change of the settings a name gets its
// certificate from the other authority at once.
func TestOwnAuthority(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.set(func(s *api.HTTPSettings) { s.Directory = api.IssuerCluster })
	w.route(api.HTTPRoute{Host: "app.localhost"}, api.HTTPRoute{Host: host})
	w.lead()
	for _, name := range []string{"app.localhost", host} {
		state := w.await(name, "a certificate", hasCertificate)
		roots, err := x509.ParseCertificate(certs.OwnAuthority(w.state.Snapshot()).Certificate)
		if err != nil {
			t.Fatal(err)
		}
		pool := x509.NewCertPool()
		pool.AddCert(roots)
		verify(t, name, state, pool, w.now())
	}
	w.expect()
	w.set(func(s *api.HTTPSettings) { s.Directory = w.Directory })
	verify(t, host, w.await(host, "the authority's certificate", func(s *api.CertificateState) bool { return s.Issuer == w.Directory }), w.roots(), w.now())
	w.expect(pebble.Order{Host: host})
}

// While the authority is away, other names get their certificates, and the leader can stop at once.
func TestAuthorityAway(t *testing.T) {
	w := newWorld(t)
	hanging := make(chan struct{}, 100)
	w.Intercept(func(_ http.ResponseWriter, req *http.Request) bool {
		hanging <- struct{}{}
		<-req.Context().Done()
		return true
	})
	w.route(api.HTTPRoute{Host: host}, api.HTTPRoute{Host: "app.localhost"})
	began := time.Now()
	stop := w.lead()
	<-hanging
	w.await("app.localhost", "a certificate", hasCertificate)
	stop()
	if took := time.Since(began); took >= requestTimeout {
		t.Errorf("the leader stopped only when its request timed out, after %v", took)
	}
}

// Each provider has a name that users can give, and refuses credentials that it does not know.
func TestProviders(t *testing.T) {
	if diff := cmp.Diff(api.DNSProviders, slices.Sorted(maps.Keys(providers))); diff != "" {
		t.Errorf("providers (-api +acme):\n%s", diff)
	}
	for name, create := range providers {
		if _, err := create([]byte(`{"unknown": "x"}`)); err == nil {
			t.Errorf("%s accepts unknown credentials", name)
		}
	}
}
