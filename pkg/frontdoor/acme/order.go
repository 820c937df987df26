package acme

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// attempt is a job in progress.
type attempt struct {
	certs.Job
	found finding // zero: the name was not checked
	noDNS error   // why HTTP validates a name that a DNS account has
	// unseen is why the leader has not seen the challenge's record. doubt is that of the record's zone.
	unseen, doubt error
	// retryAfter is from the authority's last refusal: acmez does not return it.
	retryAfter time.Time
	accountKey []byte // of the account with which the attempt began
}

// superseded reports whether the attempt's account has been replaced, or its order has been ended. Both happen
// after a break-in, so the attempt's result must not be used.
func (a *attempt) superseded(snap *api.Snapshot) bool {
	if a.accountKey != nil && !certs.MayUse(snap, a.accountKey) {
		return true
	}
	return a.State.Order != "" && certs.State(snap, a.Host).Order != a.State.Order
}

// work does a job and records the result.
func (m *Manager) work(ctx context.Context, job certs.Job) {
	defer m.setStage(job.Host, certs.Idle)
	if job.Watch {
		m.watch(ctx, job.Host)
		return
	}
	a := &attempt{Job: job}
	ctx = context.WithValue(ctx, attemptKey{}, a)
	issued, err := m.obtain(ctx, a)
	if ctx.Err() != nil {
		return // the next leader continues
	}
	if err == nil {
		m.accept(ctx, a, issued)
		return
	}
	if errors.Is(err, errSuperseded) || a.superseded(m.State.Snapshot()) {
		return // no failure: the next plan begins a new order
	}
	failure := m.explain(ctx, a, err)
	if failure.Asked || failure.Problem != job.State.Problem { // checks repeat each minute
		m.Log.Warn("cannot get a certificate", "name", job.Host, "problem", failure.Problem)
	}
	_ = m.update(ctx, job.Host, func(s *api.CertificateState) {
		*s = certs.Failed(certs.ForAttempt(*s, job.Issuer, job.State.Credentials), job.Host, failure, m.Now())
	})
}

// accept stores a new certificate. The certificate of a superseded attempt never serves, and is revoked.
func (m *Manager) accept(ctx context.Context, a *attempt, issued *issued) {
	var superseded bool
	err := m.updateIn(ctx, a.Host, func(snap *api.Snapshot, s *api.CertificateState) {
		superseded = a.superseded(snap)
		switch {
		case bytes.Equal(s.PEM, issued.bundle): // a commit has succeeded although it returned an error
		case superseded:
			s.Revocations = append(s.Revocations, api.Revocation{PEM: issued.bundle, Directory: a.Issuer, NotAfter: issued.leaf.NotAfter})
		default:
			certs.Issued(s, a.Name, issued.bundle, issued.leaf, issued.renewAt, m.Now())
		}
	})
	if err == nil && !superseded {
		m.Log.Info("the front door has a new certificate", "name", a.Host, "until", issued.leaf.NotAfter)
	}
}

// obtain makes the job's order, or continues it, and returns the certificate.
func (m *Manager) obtain(ctx context.Context, job *attempt) (*issued, error) {
	stored, err := m.accountKey(ctx)
	if err != nil {
		return nil, err
	}
	job.accountKey = stored.Key
	if job.State.Order == "" && !job.DNS {
		if err := m.prepare(ctx, job); err != nil {
			return nil, err
		}
	}
	client, account, err := m.login(ctx)
	if err != nil {
		return nil, err
	}
	if job.superseded(m.State.Snapshot()) {
		return nil, errSuperseded
	}
	if client.Directory != job.Issuer {
		return nil, fmt.Errorf("the CA in the settings has changed to %s", client.Directory)
	}
	order := acme.Order{Location: job.State.Order}
	if order.Location == "" {
		if order, err = m.newOrder(ctx, client, account, job); err != nil {
			return nil, err
		}
	} else if order, err = client.GetOrder(ctx, account, order); err != nil {
		return nil, err
	} else if order.Status == acme.StatusInvalid { // it never recovers, whatever its error says
		job.State.Order = ""
		if err := m.update(ctx, job.Host, func(s *api.CertificateState) { s.Order, s.OrderKey = "", nil }); err != nil {
			return nil, err
		}
		return m.obtain(ctx, job)
	}
	if order.Status == acme.StatusPending {
		for _, url := range order.Authorizations {
			if err := m.authorize(ctx, client, account, job, url); err != nil {
				return nil, err
			}
		}
	}
	return m.finish(ctx, client, account, job, order)
}

// newOrder makes an order, and stores it before anything else happens.
func (m *Manager) newOrder(ctx context.Context, client *acme.Client, account acme.Account, job *attempt) (acme.Order, error) {
	key, err := m.newKey()
	if err != nil {
		return acme.Order{}, err
	}
	request := acme.Order{Identifiers: []acme.Identifier{{Type: "dns", Value: job.Host}}}
	if directory, err := client.GetDirectory(ctx); err == nil && directory.RenewalInfo != "" && job.State.Issuer == job.Issuer {
		if leaf := leafOf(job.State.PEM); leaf != nil {
			request.Replaces, _ = acme.ARIUniqueIdentifier(leaf)
		}
	}
	order, err := client.NewOrder(ctx, account, request)
	if request.Replaces != "" && isRefusal(err) {
		// A CA refuses to replace a certificate that it has forgotten, or that another order has replaced.
		request.Replaces = ""
		order, err = client.NewOrder(ctx, account, request)
	}
	if err != nil {
		return order, err
	}
	job.State.Order, job.State.OrderKey = order.Location, key
	return order, m.updateIn(ctx, job.Host, func(snap *api.Snapshot, s *api.CertificateState) {
		if certs.MayUse(snap, job.accountKey) {
			*s = certs.ForAttempt(*s, job.Issuer, job.State.Credentials)
			s.Order, s.OrderKey = order.Location, key
		}
	})
}

// authorize proves to the authority that a name is ours.
func (m *Manager) authorize(ctx context.Context, client *acme.Client, account acme.Account, job *attempt, url string) error {
	authz, err := client.GetAuthorization(ctx, account, url)
	if err != nil || authz.Status != acme.StatusPending {
		return err // FinalizeOrder explains an authorization that is not valid
	}
	challenge, remove, err := m.choose(ctx, job, &authz)
	if err != nil {
		return err
	}
	defer remove()
	if challenge.Status == acme.StatusPending {
		if _, err := client.InitiateChallenge(ctx, account, challenge); err != nil {
			// A former leader may have initiated it.
			if authz, again := client.GetAuthorization(ctx, account, url); again != nil || authz.Status == acme.StatusPending {
				return err
			}
		}
	}
	if authz, err = client.PollAuthorization(ctx, account, authz); err != nil && authz.Status == acme.StatusInvalid {
		return overError{err}
	}
	return err
}

// choose returns a challenge that the cluster is ready for. The caller has to call remove. HTTP replaces a
// DNS account that cannot create the record: an account for all zones may not have this one.
func (m *Manager) choose(ctx context.Context, job *attempt, authz *acme.Authorization) (challenge acme.Challenge, remove func(), err error) {
	if job.DNS {
		record, err := m.publish(ctx, job, authz)
		switch {
		case err == nil:
			return m.chooseRecord(ctx, job, record)
		case authz.Wildcard:
			return challenge, nil, err
		case !errors.Is(err, errHTTPFirst):
			job.noDNS = err
			if err := m.prepare(ctx, job); err != nil {
				return challenge, nil, err
			}
		}
	}
	challenge, err = offered(authz, acme.ChallengeTypeHTTP01)
	return challenge, func() {}, err
}

// chooseRecord returns the challenge of a new record, when the authority should see that record.
func (m *Manager) chooseRecord(ctx context.Context, job *attempt, r *record) (challenge acme.Challenge, remove func(), err error) {
	remove = func() { m.remove(ctx, r) }
	if r.challenge.Status != acme.StatusPending { // a former leader has waited, and has asked the authority
		return *r.challenge, remove, nil
	}
	if err := m.awaitRecord(ctx, job, r); err != nil {
		remove()
		return challenge, nil, err
	}
	return *r.challenge, remove, nil
}

func offered(authz *acme.Authorization, kind string) (acme.Challenge, error) {
	i := slices.IndexFunc(authz.Challenges, func(c acme.Challenge) bool { return c.Type == kind })
	if i < 0 {
		return acme.Challenge{}, fmt.Errorf("the CA offers no %s challenge for %s", kind, authz.IdentifierValue())
	}
	return authz.Challenges[i], nil
}

// finish sends the order's certificate request, unless a former leader did, and returns the certificate.
func (m *Manager) finish(ctx context.Context, client *acme.Client, account acme.Account, job *attempt, order acme.Order) (*issued, error) {
	if job.superseded(m.State.Snapshot()) {
		return nil, errSuperseded
	}
	key, err := readKey(job.State.OrderKey)
	if err != nil {
		return nil, overError{err}
	}
	if order.Status != acme.StatusValid {
		request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{job.Host}}, key)
		if err != nil {
			return nil, err
		}
		if order, err = client.FinalizeOrder(ctx, account, order, request); err != nil {
			// An order can also stay "processing" for ever after an error at the authority.
			if order.Status == acme.StatusInvalid || order.Status == acme.StatusProcessing && job.State.Failures > 0 {
				err = overError{err}
			}
			return nil, err
		}
	}
	chains, err := client.GetCertificateChain(ctx, account, order.Certificate)
	if err != nil {
		return nil, err
	}
	bundle := append(slices.Clone(chains[0].ChainPEM), job.State.OrderKey...)
	pair, err := tls.X509KeyPair(bundle, bundle)
	if err != nil || !slices.Contains(pair.Leaf.DNSNames, job.Host) {
		return nil, overError{fmt.Errorf("the CA's certificate is not for this name and key (%v)", err)}
	}
	result := &issued{bundle: bundle, leaf: pair.Leaf, renewAt: certs.RenewAt(job.Host, pair.Leaf.NotBefore, pair.Leaf.NotAfter)}
	if info := chains[0].RenewalInfo; info != nil && info.HasWindow() {
		result.renewAt = info.SelectedTime
	}
	return result, nil
}
