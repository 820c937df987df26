package frontdoor

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// retryWait limits the wait for the result of an attempt. DNS providers can take much longer.
const retryWait = 25 * time.Second

// retry ends the pause after a failed attempt to get a certificate, and waits for the next attempt.
func (s server) retry(ctx context.Context, req *api.RetryRequest) (*api.RetryResponse, error) {
	host := hostName(req.Host)
	var before api.CertificateState
	res := &api.RetryResponse{}
	if _, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) (changes []api.Change, err error) {
		before = certs.State(snap, host)
		changes, res.Needless, err = planRetry(snap, host, s.Now())
		return changes, err
	}); err != nil {
		return nil, err
	}
	attempt, cancel := context.WithTimeout(ctx, retryWait)
	defer cancel()
	var problem string
	_ = s.Replica.Await(attempt, func(snap *api.Snapshot) (bool, error) { // after retryWait, the response is empty
		state := certs.State(snap, host)
		if res.Needless || !state.IssuedAt.Equal(before.IssuedAt) {
			res.Certificate = &api.RouteCertificate{Issuer: state.Issuer, NotAfter: state.NotAfter}
			return true, nil
		}
		problem = state.Problem
		return problem != "", nil
	})
	if problem != "" {
		return nil, api.Errorf(api.CodeConflict, "no new certificate for %s: %s", host, problem)
	}
	return res, ctx.Err()
}

// hostName returns a name that a user has typed, in the form that routes have.
func hostName(typed string) string { return strings.ToLower(strings.TrimSuffix(typed, ".")) }

// planRetry returns the change that makes a name's next attempt due. Needless: the name needs none.
func planRetry(snap *api.Snapshot, host string, now time.Time) (changes []api.Change, needless bool, err error) {
	if err := snap.RefuseInRehearsal("orders no certificate"); err != nil {
		return nil, false, err
	}
	names := certs.Names(snap)
	at := slices.IndexFunc(names, func(n certs.Name) bool { return n.Host == host })
	if at < 0 {
		return nil, false, api.Errorf(api.CodeNotFound, "the cluster orders no certificate for %q: no route has this host name, "+
			"or the route is plain or has a certificate of your own. `orch http ls` lists the names", host)
	}
	state := certs.State(snap, host)
	if state.Problem == "" {
		fits := state.PEM != nil && !state.Compromised && state.Issuer == names[at].Issuer
		return nil, fits && state.RenewAt.After(now), nil
	}
	return []api.Change{certs.Write(snap, host, certs.WithoutFailures(state), now)}, false, nil
}
