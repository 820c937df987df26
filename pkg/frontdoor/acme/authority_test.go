package acme

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-acme/lego/v5/challenge"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/tests/pebble"
)

// fail lets n attempts fail, and returns the state after the last one.
func (w *world) fail(n int) (state api.CertificateState) {
	w.Helper()
	for i := 1; i <= n; i++ {
		if i > 1 {
			w.pass(state.RetryAt.Sub(w.now()) + time.Second)
		}
		state = w.await(host, "a failure", func(s *api.CertificateState) bool { return s.Failures == i })
	}
	return state
}

func (w *world) secret(name, data string) {
	w.Helper()
	w.commit(api.Change{File: &api.File{ID: api.FileID(name), Class: api.ClassSecret, Name: name, Data: []byte(data)}})
}

// writeZone gives the cluster a DNS account for example.com.
func (w *world) writeZone(credentials string) {
	w.Helper()
	w.secret("dns", credentials)
	w.set(func(s *api.HTTPSettings) {
		s.DNS = []api.DNSAccount{{Zone: "example.com", Provider: "rfc2136", Secret: "dns"}}
	})
}

// A user deploys first, and creates the DNS record a quarter of an hour later.
func TestLateRecord(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.route(api.HTTPRoute{Host: host})
	w.DNS.Set(host)
	w.lead()
	w.fail(14)
	w.expect(pebble.Order{Host: host}) // in case the check was wrong
	w.DNS.Set(host, loopback)
	w.pass(2 * time.Minute)
	w.await(host, "a certificate", hasCertificate)
}

// A name points to a machine that does not answer, and the authority has refused it several times.
func TestRecordChangesAfterRefusals(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.route(api.HTTPRoute{Host: host})
	w.DNS.Set(host, netip.MustParseAddr("127.0.0.3"))
	w.lead()
	state := w.fail(4)
	w.pass(2 * time.Minute)
	w.await(host, "a look at the name", func(s *api.CertificateState) bool { return s.CheckAt.After(state.CheckAt) })
	if wait := state.RetryAt.Sub(w.now()); len(w.Orders()) != 4 || wait < 30*time.Minute {
		t.Errorf("%d orders, and the next one in %v", len(w.Orders()), wait)
	}
	w.DNS.Set(host, loopback)
	w.pass(2 * time.Minute)
	w.await(host, "a certificate", hasCertificate)
}

// The node's resolver remembers that the name did not exist.
func TestStaleResolver(t *testing.T) {
	w := newWorld(t)
	w.route(api.HTTPRoute{Host: host})
	w.set(func(s *api.HTTPSettings) { s.Thumbprint = "print" })
	m := New(Config{Rand: rand.Reader})
	m.httpPort = w.port
	m.resolvers = func() []string { return []string{w.DNS.Addr} }
	m.lookup = func(context.Context, string) ([]netip.Addr, error) { return nil, &net.DNSError{IsNotFound: true} }
	m.servers = func(_ context.Context, zone string) ([]string, error) {
		if zone != "example.com." {
			return nil, &net.DNSError{IsNotFound: true}
		}
		return []string{w.DNS.Addr}, nil
	}
	if found := m.check(t.Context(), w.state.Snapshot(), host); found.problem != "" {
		t.Error(found.problem)
	}
}

// A user ends the pause after refusals.
func TestRetry(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.deaf.Store(true)
	w.route(api.HTTPRoute{Host: host})
	w.lead()
	state := w.fail(2)
	w.deaf.Store(false)
	w.commit(certs.Write(w.state.Snapshot(), host, certs.WithoutFailures(state), w.now()))
	w.await(host, "a certificate", hasCertificate)
}

// Let's Encrypt makes an order invalid, with the error serverInternal, if it cannot issue the certificate.
// Such an order never recovers.
func TestInvalidOrder(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var mu sync.Mutex
	dead := "" // ID of the first order that was finalized
	w.Intercept(func(res http.ResponseWriter, req *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		finalize, id := strings.HasPrefix(req.URL.Path, pebble.Finalize), req.URL.Path[strings.LastIndexByte(req.URL.Path, '/')+1:]
		first := finalize && dead == ""
		if first {
			dead = id
		}
		if dead == "" || id != dead {
			return false
		}
		order := map[string]any{"status": "processing", "finalize": "https://" + req.Host + pebble.Finalize + id}
		switch {
		case first:
		case finalize:
			res.Header().Set("Content-Type", "application/problem+json")
			res.WriteHeader(http.StatusForbidden)
			fmt.Fprint(res, `{"type":"urn:ietf:params:acme:error:orderNotReady","detail":"the order is invalid"}`)
			return true
		default:
			order["status"] = "invalid"
			order["error"] = map[string]any{"type": "urn:ietf:params:acme:error:serverInternal", "detail": "Error finalizing order", "status": 500}
		}
		res.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(res).Encode(order)
		return true
	})
	w.route(api.HTTPRoute{Host: host})
	began := w.now()
	w.lead()
	var state api.CertificateState
	for n := 1; n <= 2; n++ {
		state = w.await(host, "an attempt", func(s *api.CertificateState) bool { return s.Failures == n || s.PEM != nil })
		if state.PEM != nil {
			return
		}
		w.pass(state.RetryAt.Sub(w.now()) + time.Second)
	}
	t.Errorf("no certificate after two attempts in %v, with %d order: %s", w.now().Sub(began).Round(time.Hour), len(w.Orders()), state.Problem)
}

// The authority cannot reach port 80. A DNS account ends the wait, and validates all names of its zone.
func TestDNSForAllNames(t *testing.T) {
	w := newWorld(t)
	w.deaf.Store(true)
	w.route(api.HTTPRoute{Host: host})
	w.lead()
	w.fail(1)
	w.writeZone(fmt.Sprintf(`{"nameserver": %q}`, w.DNS.Addr))
	w.route(api.HTTPRoute{Host: host}, api.HTTPRoute{Host: "example.com"}, api.HTTPRoute{Host: "*.example.com"})
	for _, name := range []string{host, "example.com", "*.example.com"} {
		w.await(name, "a certificate", hasCertificate)
	}
	if records, updates := w.DNS.Records(); len(records) > 0 || updates != 6 {
		t.Errorf("after %d updates the zone has %v", updates, records)
	}
}

// HTTP validates a name whose DNS account does not work. If that fails too, the problem names both causes.
func TestBrokenDNSAccount(t *testing.T) {
	w := newWorld(t)
	w.deaf.Store(true)
	w.writeZone("{}")
	w.route(api.HTTPRoute{Host: host})
	w.lead()
	w.await(host, "both problems", hasProblem("Nameserver is missing; write a JSON object with Nameserver, TSIGKey, TSIGSecret, TSIGAlgorithm; validation by HTTP fails too"))
	w.deaf.Store(false)
	w.pass(2 * time.Minute)
	w.await(host, "a certificate", hasCertificate)
}

func TestExternalAccount(t *testing.T) {
	t.Parallel()
	const key = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	w := newWorld(t)
	if err := w.RequireAccount("customer", key); err != nil {
		t.Fatal(err)
	}
	w.route(api.HTTPRoute{Host: host})
	w.lead()
	w.await(host, "advice", hasProblem("--http-eab"))
	w.secret("wrong", "A"+key[1:])
	w.set(func(s *api.HTTPSettings) { s.External = api.ExternalAccount{KeyID: "customer", Secret: "wrong"} })
	w.await(host, "a wrong key", func(s *api.CertificateState) bool { return s.Credentials != "" && s.Refusals == 1 })
	w.secret("eab", key+"\n")
	w.set(func(s *api.HTTPSettings) { s.External.Secret = "eab" })
	w.await(host, "a certificate", hasCertificate)
	for _, file := range w.state.Snapshot().Files {
		if file.Class != api.ClassSecret && bytes.Contains(file.Data, []byte(key[1:])) {
			t.Errorf("the key is in the file %s", file.Name)
		}
	}
}

// Each provider says how long its name servers may take. No provider is called here.
func TestPropagation(t *testing.T) {
	for name, credentials := range map[string]string{
		"cloudflare":   `{"AuthToken":"x"}`,
		"desec":        `{"Token":"x"}`,
		"digitalocean": `{"AuthToken":"x"}`,
		"gandi":        `{"PersonalAccessToken":"x"}`,
		"hetzner":      `{"APIToken":"x"}`,
		"ionos":        `{"APIKey":"x.y"}`,
		"netcup":       `{"Customer":"1","Key":"x","Password":"x"}`,
		"porkbun":      `{"APIKey":"x","SecretAPIKey":"x"}`,
	} {
		p, err := providers[name]([]byte(credentials))
		if err != nil {
			t.Fatal(name, err)
		}
		if needs, _ := p.(challenge.ProviderTimeout).Timeout(); needs > patience(p) {
			t.Errorf("%s may take %v, but the wait ends after %v", name, needs, patience(p))
		}
	}
}
