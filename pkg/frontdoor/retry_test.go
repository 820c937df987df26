package frontdoor

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

func TestPlanRetry(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	routes := []api.HTTPRoute{{Host: "late.shop.dev"}, {Host: "good.shop.dev"}, {Host: "plain.shop.dev", Plain: true}}
	snap := (&api.Snapshot{}).With([]api.Change{{Cluster: &api.Cluster{}}, {Service: &api.Service{ID: "web", Spec: api.ServiceSpec{HTTP: routes}}}})
	snap = snap.With([]api.Change{
		certs.Write(snap, "late.shop.dev", api.CertificateState{Tried: api.LetsEncrypt, Failures: 6, Refusals: 6, Problem: "p", RetryAt: now.Add(time.Hour)}, now),
		certs.Write(snap, "good.shop.dev", api.CertificateState{PEM: []byte("x"), Issuer: api.LetsEncrypt, RenewAt: now.Add(time.Hour)}, now),
	})
	changes, needless, err := planRetry(snap, "late.shop.dev", now)
	if diff := cmp.Diff(api.CertificateState{Tried: api.LetsEncrypt}, certs.State(snap.With(changes), "late.shop.dev")); diff != "" || needless || err != nil {
		t.Errorf("a name that waits: needless %v, %v, state (-want +got):\n%s", needless, err, diff)
	}
	if changes, needless, err := planRetry(snap, "good.shop.dev", now); len(changes) > 0 || !needless || err != nil {
		t.Errorf("a name with its certificate: %v, needless %v, %v", changes, needless, err)
	}
	for _, host := range []string{"plain.shop.dev", "unknown.shop.dev"} {
		if _, _, err := planRetry(snap, host, now); err == nil || !strings.Contains(err.Error(), "orders no certificate") {
			t.Errorf("%s: %v", host, err)
		}
	}
}
