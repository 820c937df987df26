package acme

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// An account is replaced by a new account, and not by a change of its key (RFC 8555, 7.3.5). Whoever has the old key
// can make that change first, and not all authorities offer it. The deactivation of the former account also ends
// its authorizations.

// settleAccounts deactivates the former accounts, and registers the new one. It returns how long to wait if nothing
// changes.
func (m *Manager) settleAccounts(ctx context.Context) time.Duration {
	snap, pause := m.State.Snapshot(), time.Hour
	account := certs.Account(snap)
	if account == nil || snap.IsRehearsal() { // the real cluster still uses the accounts of a rehearsal
		return pause
	}
	for _, former := range account.Former {
		pause = min(pause, m.settleFormer(ctx, account, &former))
	}
	if account.Registration != nil {
		pause = min(pause, m.register(ctx, account))
	}
	return pause
}

// settleFormer deactivates or forgets a former account, if that is due. It returns when to look again.
func (m *Manager) settleFormer(ctx context.Context, account *api.ACMEAccount, former *api.FormerACMEAccount) time.Duration {
	now, harmless := m.Now(), former.Since.Add(certs.AuthorizationLife)
	var err error
	request := &attempt{}
	switch {
	case now.After(harmless):
	case former.Taken || !certs.IsReplaced(account, former):
		return harmless.Sub(now)
	case former.RetryAt.After(now):
		return former.RetryAt.Sub(now)
	default:
		err = m.deactivate(context.WithValue(ctx, attemptKey{}, request), former)
	}
	next := *former
	switch {
	case errors.Is(err, errTaken):
		next.Taken, next.Problem = true, takenProblem(former, harmless)
	case err != nil:
		problem := fmt.Sprintf("the CA %s has not deactivated the former account: %s", nameOf(former.Directory), reasonOf(err))
		next.ACMEAttempts = certs.Attempted(former.ACMEAttempts, problem, request.retryAfter, m.Now())
	}
	m.recordAccount(ctx, account.Key, func(a *api.ACMEAccount) {
		a.Former = slices.DeleteFunc(a.Former, func(f api.FormerACMEAccount) bool { return f.URL == former.URL && bytes.Equal(f.Key, former.Key) })
		if err != nil {
			a.Former = append(a.Former, next)
		}
	})
	return commitDelay
}

// errTaken means that an account exists, but has a key that the cluster does not know.
var errTaken = errors.New("the account has another key")

func takenProblem(former *api.FormerACMEAccount, harmless time.Time) string {
	return fmt.Sprintf("somebody has changed the key of the former account %s, so orch cannot deactivate it, and it may get certificates for the cluster's host names until %s: "+
		"ask the CA to deactivate it, or add CAA records whose accounturi names only the new account", former.URL, harmless.Format(time.DateOnly))
}

// deactivate makes a former account useless (RFC 8555, 7.3.6). It succeeds if the account is gone already.
func (m *Manager) deactivate(ctx context.Context, former *api.FormerACMEAccount) error {
	key, err := readKey(former.Key)
	if err != nil {
		return err
	}
	client, err := m.client(former.Directory, certs.Roots(m.State.Snapshot(), former.Directory))
	if err != nil {
		return err
	}
	defer client.HTTPClient.CloseIdleConnections()
	_, err = client.UpdateAccount(ctx, acme.Account{Location: former.URL, PrivateKey: key, Status: acme.StatusDeactivated})
	switch {
	case err == nil:
		m.Log.Info("the CA has deactivated the former account", "account", former.URL)
		return nil
	case isProblem(err, acme.ProblemTypeAccountDoesNotExist):
		return nil
	case !refusesKey(problemOf(err)):
		return err
	}
	switch standingOf(ctx, client, former.Key) {
	case keyDeactivated:
		return nil
	case keyUnknown:
		return errTaken
	default:
		return err
	}
}

// refusesKey reports whether an answer may mean that the account is deactivated, or has another key.
func refusesKey(p *acme.Problem) bool {
	return p != nil && (p.Type == acme.ProblemTypeUnauthorized || p.Type == acme.ProblemTypeMalformed)
}

// standing is what an authority knows about an account's key.
type standing int

const (
	keyInDoubt     standing = iota // the key is valid, or the authority does not tell
	keyDeactivated                 // the key's account is deactivated
	keyUnknown                     // no account has the key
)

// standingOf looks up the account of a key (RFC 8555, 7.3.1).
func standingOf(ctx context.Context, client *acme.Client, keyPEM []byte) standing {
	key, err := readKey(keyPEM)
	if err != nil {
		return keyInDoubt
	}
	account, err := client.GetAccount(ctx, acme.Account{PrivateKey: key})
	switch {
	case account.Status == acme.StatusDeactivated, isProblem(err, acme.ProblemTypeUnauthorized):
		return keyDeactivated
	case isProblem(err, acme.ProblemTypeAccountDoesNotExist):
		return keyUnknown
	}
	return keyInDoubt
}

// replaceIfLost looks whether an attempt was refused because the account is deactivated or has another key, and then
// has the account replaced. An intruder can cause that, and so can the restore of a state from before a replacement.
func (m *Manager) replaceIfLost(ctx context.Context, job *attempt, refusal *acme.Problem) bool {
	snap := m.State.Snapshot()
	account := certs.Account(snap)
	if account == nil || !refusesKey(refusal) {
		return false
	}
	client, err := m.client(job.Issuer, certs.Roots(snap, job.Issuer))
	if err != nil {
		return false
	}
	defer client.HTTPClient.CloseIdleConnections()
	registered := account.Directory == job.Issuer && account.URL != ""
	found := standingOf(ctx, client, job.accountKey)
	if found == keyInDoubt || (found == keyUnknown && !registered) {
		return false
	}
	return m.changeAccount(ctx, job.accountKey, func(a *api.ACMEAccount) { a.Compromised = true }) == nil
}

// register registers an account that replaces another one, if that is due. It returns when to look again.
func (m *Manager) register(ctx context.Context, account *api.ACMEAccount) time.Duration {
	snap := m.State.Snapshot()
	settings := certs.Settings(snap)
	if !slices.ContainsFunc(certs.Names(snap), func(n certs.Name) bool { return n.Issuer != api.IssuerCluster }) {
		m.recordAccount(ctx, account.Key, func(a *api.ACMEAccount) { a.Registration = nil }) // the next order registers it
		return commitDelay
	}
	next := *account.Registration
	if credentials := certs.RegistrationCredentials(snap); next.Credentials != credentials {
		next = api.ACMERegistration{Credentials: credentials}
	}
	if now := m.Now(); next.RetryAt.After(now) {
		return next.RetryAt.Sub(now)
	}
	request := &attempt{}
	_, _, err := m.login(context.WithValue(ctx, attemptKey{}, request))
	if err != nil {
		problem := fmt.Sprintf("the CA %s has not registered the new account: %s", nameOf(certs.Directory(&settings)), reasonOf(err))
		if settings.External.KeyID != "" && isRefusal(err) {
			problem += "; some CAs accept the key of an external account only once: give a new one with `orch cluster update --http-eab`"
		}
		next.ACMEAttempts = certs.Attempted(next.ACMEAttempts, problem, request.retryAfter, m.Now())
	}
	m.recordAccount(ctx, account.Key, func(a *api.ACMEAccount) {
		if err == nil {
			a.Registration = nil
		} else if a.Registration != nil { // otherwise an order has registered the account meanwhile
			a.Registration = &next
		}
	})
	return commitDelay
}

// recordAccount stores the result of a request. If that fails, the request is repeated, which does no harm.
func (m *Manager) recordAccount(ctx context.Context, key []byte, change func(*api.ACMEAccount)) {
	if err := m.changeAccount(ctx, key, change); err != nil {
		m.Log.Debug("cannot record the state of the account at the CA", "err", err)
	}
}
