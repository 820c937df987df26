package frontdoor

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// withCertificates returns a cluster without a running front door, and with each kind of certificate.
func withCertificates(now time.Time) *api.Snapshot {
	routes := []api.HTTPRoute{{Host: "shop.dev"}, {Host: "shop.internal"}, {Host: "late.shop.dev"}, {Host: "own.shop.dev", Certificate: "mine"}}
	snap := (&api.Snapshot{}).With([]api.Change{{Cluster: &api.Cluster{}}, {Service: &api.Service{ID: "web", Spec: api.ServiceSpec{HTTP: routes}}}})
	public := api.CertificateState{PEM: []byte("x"), Issuer: api.LetsEncrypt, RenewAt: now.Add(time.Hour)}
	unused := public
	unused.UnusedSince = now
	return snap.With([]api.Change{
		certs.Write(snap, "shop.dev", public, now),
		certs.Write(snap, "gone.shop.dev", unused, now),
		certs.Write(snap, "shop.internal", api.CertificateState{PEM: []byte("x"), Issuer: api.IssuerCluster}, now),
		certs.Write(snap, "late.shop.dev", api.CertificateState{Problem: "no address"}, now),
	})
}

func TestPlanReplacement(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	snap := withCertificates(now)
	changes, res, err := planReplacement(snap, &api.ReplaceCertificatesRequest{All: true}, now)
	want := &api.ReplacedCertificates{
		Hosts: []string{"gone.shop.dev", "shop.dev", "shop.internal"}, Unrouted: []string{"gone.shop.dev"}, Irrevocable: []string{"shop.internal"},
		Supplied: []api.SuppliedCertificate{{Host: "own.shop.dev", Secret: "mine"}},
	}
	if diff := cmp.Diff(want, res); diff != "" || len(changes) != 3 || err != nil {
		t.Errorf("all names: %d changes, %v (-want +got):\n%s", len(changes), err, diff)
	}
	changes, res, err = planReplacement(snap, &api.ReplaceCertificatesRequest{Hosts: []string{"Shop.dev.", "shop.dev"}}, now)
	if diff := cmp.Diff(&api.ReplacedCertificates{Hosts: []string{"shop.dev"}}, res); diff != "" || len(changes) != 1 || err != nil {
		t.Errorf("one name: %d changes, %v (-want +got):\n%s", len(changes), err, diff)
	}
	if _, needless, _ := planRetry(snap.With(changes), "shop.dev", now); needless {
		t.Error("a retry takes a compromised certificate for good")
	}
	for host, refusal := range map[string]string{"own.shop.dev": "in the secret mine", "late.shop.dev": "has no certificate", "": "has no certificate"} {
		changes, _, err := planReplacement(snap, &api.ReplaceCertificatesRequest{Hosts: []string{"shop.dev", host}}, now)
		if len(changes) > 0 || err == nil || !strings.Contains(err.Error(), refusal) {
			t.Errorf("%q: %d changes, %v", host, len(changes), err)
		}
	}
}

// Work that goes on is no problem. A failed attempt is one, also for a name without a route.
func TestReplacementProblems(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	snap := withCertificates(now)
	snap = snap.With(certs.ReplaceAll(snap, now))
	failed := api.ACMEAttempts{Problem: "the CA is away"}
	snap = snap.With([]api.Change{
		certs.Write(snap, "old.shop.dev", api.CertificateState{Revocations: []api.Revocation{{ACMEAttempts: failed}}}, now),
		certs.WriteAccount(snap, &api.ACMEAccount{
			Key: []byte("new"), Of: snap.Cluster.Issuer().ID(), Former: []api.FormerACMEAccount{{Key: []byte("old"), ACMEAttempts: failed}},
		}, now),
	})
	got := make(map[string]string)
	for _, p := range New(Config{}).Problems(snap, now) {
		if p.Code == api.ProblemNotReplaced {
			got[p.Name] = p.Why
		}
	}
	want := map[string]string{
		"certificate shop.dev":     "the compromised certificate still serves: no front door runs that could answer the CA: see `orch why orch-http`",
		"certificate old.shop.dev": "the CA is away",
		"ACME account":             "the CA is away",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
}
