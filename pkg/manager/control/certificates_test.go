package control

import (
	"strings"
	"sync"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// A retry waits for the next attempt, and answers with its result.
func TestRetryCertificate(t *testing.T) {
	const host = "late.shop.dev"
	s, ctx := newSite(t), deadline(t)
	write := func(state api.CertificateState) {
		must(s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
			return []api.Change{certs.Write(snap, host, state, s.Now())}, nil
		}))
	}
	spec := api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, HTTP: []api.HTTPRoute{{Host: host}}}
	must(s.Replica.Commit(ctx, []api.Change{{Service: &api.Service{ID: "web", Spec: spec}}}))
	write(api.CertificateState{Problem: "the first problem"})
	for _, next := range []api.CertificateState{{Problem: "the second problem"}, {PEM: []byte("x"), IssuedAt: s.Now(), Issuer: api.LetsEncrypt}} {
		var attempt sync.WaitGroup
		attempt.Go(func() {
			for changed := s.Replica.Changed(); certs.State(s.Replica.Snapshot(), host).Problem != ""; changed = s.Replica.Changed() {
				select {
				case <-changed:
				case <-ctx.Done():
					return
				}
			}
			write(next)
		})
		res, err := callLocally(ctx, s.Server, api.CallRetryCertificate, &api.RetryRequest{Host: "Late.Shop.dev."})
		attempt.Wait()
		if next.PEM == nil && (err == nil || !strings.Contains(err.Error(), next.Problem)) || next.PEM != nil && (err != nil || res.Certificate == nil || res.Needless) {
			t.Errorf("after %+v: %+v, %v", next, res, err)
		}
	}
}
