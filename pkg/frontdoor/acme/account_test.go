package acme

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/tests/pebble"
)

// rotate returns the change that begins to replace the nodes' authority.
func (w *world) rotate(snap *api.Snapshot, now time.Time) []api.Change {
	next, err := pki.NewAuthority(rand.Reader, "c", now)
	if err != nil {
		w.Fatal(err)
	}
	cluster := *snap.Cluster
	cluster.Rotation = &api.Rotation{}
	if cluster.Rotation.Next, err = next.Store(); err != nil {
		w.Fatal(err)
	}
	return []api.Change{{Cluster: &cluster}}
}

// copyAccount returns the present account, as somebody with a copy of the state has it.
func (w *world) copyAccount() (*acme.Client, acme.Account) {
	w.Helper()
	stored := certs.Account(w.state.Snapshot())
	key, err := readKey(stored.Key)
	if err != nil {
		w.Fatal(err)
	}
	client, err := New(Config{}).client(stored.Directory, stored.Roots[stored.Directory])
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(client.HTTPClient.CloseIdleConnections)
	return client, acme.Account{Location: stored.URL, PrivateKey: key}
}

// expectDeactivated checks that the authority takes no order of an account, whatever authorizations that has.
func (w *world) expectDeactivated(client *acme.Client, account acme.Account) {
	w.Helper()
	_, err := client.NewOrder(w.Context(), account, acme.Order{Identifiers: []acme.Identifier{{Type: "dns", Value: host}}})
	if err == nil || !strings.Contains(err.Error(), "deactivated") {
		w.Errorf("an order of the former account: %v", err)
	}
}

func (w *world) awaitAccountProblem(text string) {
	w.Helper()
	w.until("the problem "+text, func() bool {
		account := w.pending().Account
		return account != nil && strings.Contains(account.Problem, text)
	})
}

// The account and the front door's own authority are replaced with the nodes' authority, or when a break-in is
// ended without that. Certificates of the former account can still be revoked.
func TestAccountIsReplaced(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"rotation", "rotation of an older version's account", "mark"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.route(api.HTTPRoute{Host: host}, api.HTTPRoute{Host: "a.localhost"})
			stop := w.lead()
			first := w.await(host, "a certificate", hasCertificate)
			private := w.await("a.localhost", "a certificate", hasCertificate)
			client, former := w.copyAccount()
			thumbprint := certs.Settings(w.state.Snapshot()).Thumbprint
			stop()
			if strings.Contains(cause, "older") {
				w.plan(upgraded)
			}
			if cause == "mark" {
				w.plan(certs.ReplaceKeys, certs.ReplaceAll)
			} else {
				w.plan(w.rotate, certs.ReplaceAll)
			}
			if w.pending().Account == nil {
				t.Error("the account awaits no replacement")
			}
			w.lead()
			w.awaitReplacement()

			snap := w.state.Snapshot()
			if certs.Settings(snap).Thumbprint == thumbprint {
				t.Error("the front doors still answer for the former account")
			}
			if certs.State(snap, "a.localhost").Authority == private.Authority {
				t.Error("the front door's own authority has stayed")
			}
			w.expectDeactivated(client, former)
			w.expectRevoked(first.PEM, true)
			if n := w.Requests(pebble.NewAccount); n != 2 {
				t.Errorf("%d registrations, want 2", n)
			}
		})
	}
}

// upgraded returns the change that stores the account as version 0.5 does, and migrates it.
func upgraded(snap *api.Snapshot, now time.Time) []api.Change {
	a := certs.Account(snap)
	old := certs.WriteAccount(snap, &api.ACMEAccount{Key: a.Key, Directory: a.Directory, URL: a.URL}, now)
	return certs.Migrate(snap.With([]api.Change{old}), now)
}

// An upgrade keeps the account. A rotation replaces it without an order, and the rotation's end changes nothing.
func TestAccountFollowsRotation(t *testing.T) {
	t.Parallel()
	w, first, _ := certified(t)
	client, former := w.copyAccount()
	w.plan(upgraded)
	if url := certs.Account(w.state.Snapshot()).URL; url != former.Location {
		t.Errorf("the upgrade has replaced the account with %q", url)
	}
	w.plan(w.rotate)
	w.awaitReplacement()
	w.expectDeactivated(client, former)
	w.commit(api.Change{Cluster: w.state.Snapshot().Cluster.Rotated()})
	if !w.pending().Done() {
		t.Error("the end of the rotation replaces the account again")
	}
	w.expectRevoked(first.PEM, false)
	w.expect(pebble.Order{Host: host})
}

// An order that the former account has begun gets no certificate, and causes no pause.
func TestAccountIsReplacedDuringOrder(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.slow.Store(true)
	w.route(api.HTTPRoute{Host: host})
	w.lead()
	w.until("a validation", w.visited.Load)
	known := certs.State(w.state.Snapshot(), host).OrderKey
	w.refuse(pebble.Account, "serverInternal", http.StatusServiceUnavailable, nil) // the former account stays valid
	w.plan(w.rotate)
	w.slow.Store(false)
	if state := w.await(host, "a certificate", hasCertificate); bytes.Contains(state.PEM, known) {
		t.Error("the certificate is from the former account's order")
	}
	if n := w.Requests(pebble.Finalize); n != 1 {
		t.Errorf("%d orders were finalized, want 1", n)
	}
	w.awaitAccountProblem("has not deactivated the former account")
	w.Intercept(nil)
	w.pass(time.Minute)
	w.awaitReplacement()
}

// Somebody with the account's key has changed it first. The cluster gets its certificates all the same, and reports
// the account until its authorizations have expired.
func TestAccountWasTaken(t *testing.T) {
	t.Parallel()
	w, first, _ := certified(t)
	client, former := w.copyAccount()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.AccountKeyRollover(t.Context(), former, key); err != nil {
		t.Fatal(err)
	}
	w.plan(w.rotate, certs.ReplaceAll)
	w.awaitAccountProblem("somebody has changed the key of the former account " + former.Location)
	w.until("the certificate's replacement", func() bool { return len(w.pending().Hosts) == 0 })
	w.expectRevoked(first.PEM, true)
	w.pass(certs.AuthorizationLife + time.Minute)
	w.awaitReplacement()
}

// A state from before a replacement has a deactivated account. The cluster registers a new one when it next orders.
func TestAccountWasDeactivated(t *testing.T) {
	t.Parallel()
	w, _, _ := certified(t)
	client, former := w.copyAccount()
	former.Status = acme.StatusDeactivated
	if _, err := client.UpdateAccount(t.Context(), former); err != nil {
		t.Fatal(err)
	}
	w.plan(certs.ReplaceAll)
	w.awaitProblem(false, "no longer accepts the key of the cluster's account")
	w.pass(time.Minute)
	w.awaitReplacement()
}

// The account at an authority that the cluster has left has the same key, and is deactivated too.
func TestAccountAtFormerAuthority(t *testing.T) {
	t.Parallel()
	w, first, _ := certified(t)
	client, former := w.copyAccount()
	w.set(func(s *api.HTTPSettings) { s.Directory, s.Roots = api.IssuerCluster, nil })
	w.await(host, "a certificate of the cluster", func(s *api.CertificateState) bool { return s.Issuer == api.IssuerCluster })
	port, _ := strconv.Atoi(w.port)
	next := pebble.Start(t, port)
	next.DNS.Set(host, loopback)
	w.set(func(s *api.HTTPSettings) { s.Directory, s.Roots = next.Directory, next.Roots })
	w.await(host, "a certificate of the next authority", func(s *api.CertificateState) bool { return s.Issuer == next.Directory })
	nextClient, nextAccount := w.copyAccount()
	w.plan(w.rotate, certs.ReplaceAll)
	w.awaitReplacement()
	w.expectDeactivated(client, former)
	w.expectDeactivated(nextClient, nextAccount)
	w.expectRevoked(first.PEM, true)
}

// An authority refuses the external account's key for a second account. That shows at once, and does not keep the
// former account alive.
func TestReplacementNeedsExternalAccount(t *testing.T) {
	t.Parallel()
	const key = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	w := newWorld(t)
	if err := w.RequireAccount("customer", key); err != nil {
		t.Fatal(err)
	}
	w.secret("eab", key)
	w.set(func(s *api.HTTPSettings) { s.External = api.ExternalAccount{KeyID: "customer", Secret: "eab"} })
	w.route(api.HTTPRoute{Host: host})
	w.lead()
	w.await(host, "a certificate", hasCertificate)
	client, former := w.copyAccount()
	w.refuse(pebble.NewAccount, "unauthorized", http.StatusForbidden, nil)
	w.plan(w.rotate)
	w.awaitAccountProblem("--http-eab")
	w.expectDeactivated(client, former)

	w.Intercept(nil)
	w.secret("next", key)
	w.set(func(s *api.HTTPSettings) { s.External.Secret = "next" })
	w.awaitReplacement()
	if url := certs.Account(w.state.Snapshot()).URL; url == "" || url == former.Location {
		t.Errorf("the new account is %q", url)
	}
}
