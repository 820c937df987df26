package acme

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mholt/acmez/v3/acme"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/tests/pebble"
)

// plan commits what a function makes of the present state.
func (w *world) plan(plans ...func(*api.Snapshot, time.Time) []api.Change) {
	w.Helper()
	_, err := w.state.CommitPlan(w.Context(), func(snap *api.Snapshot) (changes []api.Change, _ error) {
		for _, plan := range plans {
			changes = append(changes, plan(snap, w.now())...)
		}
		return changes, nil
	})
	if err != nil {
		w.Fatal(err)
	}
}

// certified returns a cluster whose only host name has its certificate.
func certified(t *testing.T) (w *world, first api.CertificateState, stop func()) {
	t.Helper()
	w = newWorld(t)
	w.route(api.HTTPRoute{Host: host})
	stop = w.lead()
	return w, w.await(host, "a certificate", hasCertificate), stop
}

func (w *world) pending() *api.CertificateReplacement { return certs.Pending(w.state.Snapshot()) }

func (w *world) awaitReplacement() {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), waitLimit)
	defer cancel()
	if !wait.Poll(ctx, poll, func() bool { return w.pending().Done() }) {
		w.Fatalf("timeout: the end of the replacement; left are %+v and the account %+v", w.pending().Hosts, w.pending().Account)
	}
}

// awaitProblem waits until the replacement of the only host name's certificate has a problem.
func (w *world) awaitProblem(replaced bool, text string) {
	w.Helper()
	w.until("the problem "+text, func() bool {
		hosts := w.pending().Hosts
		return len(hosts) == 1 && hosts[0].Replaced == replaced && strings.Contains(hosts[0].Problem, text)
	})
}

// expectRevoked checks whether the authority has revoked a certificate for the compromise of its key.
func (w *world) expectRevoked(bundle []byte, want bool) {
	w.Helper()
	leaf := leafOf(bundle)
	if reason, revoked := w.Revoked(leaf.Raw); revoked != want || (revoked && reason != acme.ReasonKeyCompromise) {
		w.Errorf("%s: revoked is %v, with the reason %d; want %v", leaf.DNSNames, revoked, reason, want)
	}
}

// Each kind of stored certificate is replaced or removed, and no old key stays in the state.
func TestReplaceAll(t *testing.T) {
	const wildcard, private, waiting, unrouted = "*.example.com", "shop.internal", "waits.example.org", "gone.example.com"
	w := newWorld(t)
	w.writeZone(fmt.Sprintf(`{"nameserver": %q}`, w.DNS.Addr))
	routes := []api.HTTPRoute{{Host: host}, {Host: wildcard}, {Host: "a.localhost"}, {Host: waiting}, {Host: private, Certificate: "mine"}}
	w.route(append(routes, api.HTTPRoute{Host: unrouted})...)
	w.DNS.Set(waiting)
	w.lead()
	before := map[string][]byte{waiting: w.await(waiting, "an interim certificate", certs.HasCertificate).Interim.PEM}
	for _, name := range []string{host, wildcard, "a.localhost", unrouted} {
		before[name] = w.await(name, "a certificate", hasCertificate).PEM
	}
	w.route(routes...)
	w.DNS.Set(waiting)
	w.plan(certs.ReplaceAll)
	w.awaitReplacement()

	snap := w.state.Snapshot()
	for name, old := range before {
		state := certs.State(snap, name)
		if certs.HasCertificate(&state) == (name == unrouted) {
			t.Fatalf("%s has a certificate: %v", name, name == unrouted)
		}
		if state.Interim != nil {
			state = *state.Interim
		}
		if name != unrouted && bytes.Equal(leafOf(state.PEM).RawSubjectPublicKeyInfo, leafOf(old).RawSubjectPublicKeyInfo) {
			t.Errorf("%s has kept its key", name)
		}
		if len(state.Earlier)+len(state.Revocations) > 0 {
			t.Errorf("%s has kept a former certificate", name)
		}
	}
	for _, name := range []string{host, wildcard} {
		w.expectRevoked(before[name], true)
		w.expectRevoked(certs.State(snap, name).PEM, false)
	}
	w.expectRevoked(before[unrouted], true)
	want := &api.CertificateReplacement{Supplied: []api.SuppliedCertificate{{Host: private, Secret: "mine"}}, Irrevocable: []string{"a.localhost", waiting}}
	if diff := cmp.Diff(want, w.pending()); diff != "" {
		t.Errorf("what is left (-want +got):\n%s", diff)
	}
}

// An ordinary renewal revokes nothing. The earlier certificate is still valid, so a compromise concerns it too.
func TestReplaceAfterRenewal(t *testing.T) {
	t.Parallel()
	w, first, _ := certified(t)
	w.refuse(pebble.RenewalInfo, "malformed", http.StatusNotFound, nil)
	w.pass(80 * day)
	second := w.await(host, "a renewal", func(s *api.CertificateState) bool { return !bytes.Equal(s.PEM, first.PEM) })
	w.awaitReplacement()
	w.expectRevoked(first.PEM, false)
	w.plan(certs.ReplaceAll)
	w.awaitReplacement()
	w.expectRevoked(first.PEM, true)
	w.expectRevoked(second.PEM, true)
}

// The revocation waits while a front door shows the old certificate, also after a change of leader, but not for ever.
func TestRevocationAwaitsFrontDoors(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*world){
		"the front door catches up":   func(w *world) { w.stale.Store(nil) },
		"the front door stays behind": func(w *world) { w.pass(doorPatience) },
		"the node is down": func(w *world) {
			node := *w.state.Snapshot().Nodes["n1"]
			node.State = api.NodeDown
			w.commit(api.Change{Node: &node})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, first, stop := certified(t)
			w.stale.Store(w.state.Snapshot())
			w.plan(certs.ReplaceAll)
			w.until("a look at the front door", func() bool { return w.handshakes.Load() > 0 })
			stop()
			looks := w.handshakes.Load()
			w.lead()
			w.until("two looks of the next leader", func() bool { return w.handshakes.Load() >= looks+2 })
			w.expectRevoked(first.PEM, false)
			end(w)
			w.awaitReplacement()
			w.expectRevoked(first.PEM, true)
			w.expect(pebble.Order{Host: host}, pebble.Order{Host: host, Replaces: true})
		})
	}
}

// A front door that accepts connections and says nothing delays the revocation only for a time.
func TestRevocationWithSilentFrontDoor(t *testing.T) {
	t.Parallel()
	w, first, stop := certified(t)
	stop()
	silent, err := net.ListenTCP("tcp", &net.TCPAddr{IP: loopback.AsSlice()})
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	w.tlsPort = fmt.Sprint(silent.Addr().(*net.TCPAddr).Port)
	w.plan(certs.ReplaceAll)
	w.lead()
	_ = silent.SetDeadline(time.Now().Add(waitLimit))
	for range 2 { // the second look shows that the first one has ended without a revocation
		conn, err := silent.Accept()
		if err != nil {
			t.Fatal(err)
		}
		w.Cleanup(func() { conn.Close() })
	}
	w.expectRevoked(first.PEM, false)
	w.pass(doorPatience)
	w.awaitReplacement()
	w.expectRevoked(first.PEM, true)
}

// The old certificate serves, and is not revoked, until the authority issues a new one. Each failure is a problem
// that ends without a user.
func TestReplacementFails(t *testing.T) {
	t.Parallel()
	w, first, _ := certified(t)
	w.refuse(pebble.NewOrder, "rateLimited", http.StatusTooManyRequests, http.Header{"Retry-After": {"3600"}})
	w.plan(certs.ReplaceAll)
	w.awaitProblem(false, "rateLimited says the test")
	if changes := certs.ReplaceAll(w.state.Snapshot(), w.now()); len(changes) > 0 {
		t.Errorf("a repeated mark makes %d changes", len(changes))
	}
	if !bytes.Equal(certs.State(w.state.Snapshot(), host).PEM, first.PEM) {
		t.Error("the old certificate no longer serves")
	}
	w.expectRevoked(first.PEM, false)

	w.refuse(pebble.Revoke, "serverInternal", http.StatusServiceUnavailable, nil)
	w.pass(2 * time.Hour)
	w.awaitProblem(true, "has not revoked the former certificate")
	w.expectRevoked(first.PEM, false)

	w.Intercept(nil)
	w.pass(time.Minute)
	w.awaitReplacement()
	w.expectRevoked(first.PEM, true)
}

// A revocation ends if a former leader has made it, or if the certificate has expired.
func TestRevocationEnds(t *testing.T) {
	t.Parallel()
	w, first, _ := certified(t)
	w.route()
	w.plan(certs.ReplaceAll)
	w.awaitReplacement()
	again := api.CertificateState{Revocations: []api.Revocation{{PEM: first.PEM, Directory: w.Directory, NotAfter: first.NotAfter}}}
	revokeAgain := func(snap *api.Snapshot, now time.Time) []api.Change {
		return []api.Change{certs.Write(snap, host, again, now)}
	}
	w.plan(revokeAgain)
	w.awaitReplacement()

	w.refuse(pebble.Revoke, "unauthorized", http.StatusForbidden, nil)
	w.plan(revokeAgain)
	w.awaitProblem(true, "unauthorized says the test")
	w.pass(30 * day) // an unused certificate would be removed now
	w.await(host, "another attempt", func(s *api.CertificateState) bool { return len(s.Revocations) == 1 && s.Revocations[0].Failures > 1 })
	w.pass(61 * day)
	w.awaitReplacement()
}

// The key of an order in progress was stored beside the compromised one, so its certificate never serves.
func TestReplaceDuringOrder(t *testing.T) {
	t.Parallel()
	w, first, _ := certified(t)
	reached, release := make(chan struct{}, 1), make(chan struct{})
	w.Intercept(func(res http.ResponseWriter, req *http.Request) bool {
		switch {
		case strings.HasPrefix(req.URL.Path, pebble.RenewalInfo):
			http.NotFound(res, req)
			return true
		case strings.HasPrefix(req.URL.Path, pebble.Certificate) && len(reached) == 0:
			reached <- struct{}{}
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		return false
	})
	w.pass(80 * day)
	w.until("the download of a renewed certificate", func() bool { return len(reached) > 0 })
	known := certs.State(w.state.Snapshot(), host).OrderKey
	w.plan(certs.ReplaceAll)
	close(release)
	w.awaitReplacement()
	if bytes.Contains(certs.State(w.state.Snapshot(), host).PEM, known) {
		t.Error("the new certificate has a key from before the mark")
	}
	w.expectRevoked(first.PEM, true)
	if n := w.Requests(pebble.Revoke); n != 2 {
		t.Errorf("%d revocations, want those of the old certificate and of the ended order", n)
	}
}
