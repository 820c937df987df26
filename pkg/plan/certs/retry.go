package certs

import (
	"fmt"
	"hash/fnv"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// Failure is a failed attempt to get a certificate.
type Failure struct {
	Problem string
	// Elsewhere: the cluster's own check says that the name does not point here.
	Elsewhere bool
	// Asked means that the CA refused the request. Such attempts count against the CA's rate limits.
	Asked bool
	// Seen is where the name pointed, if the authority could not validate it there.
	Seen string
	// Until is when the authority accepts the next attempt, if it says so.
	Until time.Time
	// Over: the order has failed, and the next attempt needs a new one.
	Over bool
}

// Failed returns the state after a failed attempt. Each kind of failure has its own count and pause.
func Failed(s api.CertificateState, host string, f Failure, now time.Time) api.CertificateState {
	s.Failures++
	s.Problem, s.CheckAt = f.Problem, time.Time{}
	switch {
	case f.Elsewhere: // also if the authority was asked anyway: see MustCheck
		s.Checks++
		s.RetryAt = now.Add(afterCheck.pause(host, s.Checks))
	case f.Asked:
		s.Refusals++
		s.RetryAt = now.Add(afterRefusal.pause(host, s.Refusals))
		if f.Seen != "" && f.Until.IsZero() {
			s.CheckAt = now.Add(checkInterval)
			if s.Seen != "" && s.Seen != f.Seen {
				s.CheckAt = now.Add(afterChange)
			}
			s.Seen = f.Seen
		}
	default:
		s.RetryAt = now.Add(afterError.pause(host, s.Failures-s.Checks-s.Refusals))
	}
	if f.Until.After(s.RetryAt) {
		s.RetryAt = f.Until
	}
	if f.Over {
		s.Order, s.OrderKey = "", nil
	}
	return s
}

// Watched returns the state after a look at a refused name. seen is where the name points now; empty: not here.
func Watched(s api.CertificateState, seen string, now time.Time) api.CertificateState {
	switch {
	case s.CheckAt.IsZero(): // a user has ended the wait meanwhile
	case seen != "" && seen != s.Seen:
		s.RetryAt, s.CheckAt = now, time.Time{}
	default:
		s.CheckAt = now.Add(checkInterval)
	}
	return s
}

// WithoutFailures returns the state as if no attempt had failed, so that the next one is due.
func WithoutFailures(s api.CertificateState) api.CertificateState {
	s.Failures, s.Checks, s.Refusals, s.Problem, s.Seen = 0, 0, 0, "", ""
	s.RetryAt, s.CheckAt = time.Time{}, time.Time{}
	return s
}

const (
	// checkInterval is how often the cluster looks where a waiting name points. That costs nothing, and
	// users wait for it after a change of their DNS.
	checkInterval = time.Minute
	// afterChange replaces the first interval if a change of the addresses did not help. Some names have
	// other addresses at each look.
	afterChange = 15 * time.Minute
)

// backoff has the pauses after failures of one kind.
type backoff wait.Backoff

var (
	afterCheck = backoff{First: 20 * time.Second, Last: checkInterval, Factor: 2}
	afterError = backoff{First: 20 * time.Second, Last: 15 * time.Minute, Factor: 2}
	// Let's Encrypt accepts five failed validations of a name an hour, and then one each 12 minutes.
	afterRefusal = backoff{First: time.Minute, Last: 6 * time.Hour, Factor: 4}
)

// pause returns the time between a failure and the next attempt. It differs between names by up to a
// quarter, so that the attempts for many names spread.
func (b backoff) pause(host string, failures int) time.Duration {
	next := wait.Backoff(b).After(failures)
	return next + spread(fmt.Sprint(host, failures), next/4)
}

// spread returns a duration below limit that depends on the text.
func spread(text string, limit time.Duration) time.Duration {
	hash := fnv.New32a()
	hash.Write([]byte(text))
	return limit / (1 << 16) * time.Duration(hash.Sum32()>>16)
}

// MustCheck reports whether the next attempt needs a successful check that the name points here. A check
// from inside can be wrong for ever, for instance behind a router that does not return packets to its own
// public address. So the authority is asked anyway after about ten minutes, after an hour, and then about
// each six hours.
func MustCheck(s *api.CertificateState) bool {
	return s.Checks != 10 && s.Checks%320 != 50
}

// RenewAt returns when to renew a certificate whose authority does not say it: after two thirds of its
// life, or up to a thirtieth earlier.
func RenewAt(host string, notBefore, notAfter time.Time) time.Time {
	life := notAfter.Sub(notBefore)
	return notAfter.Add(-life/3 - spread(host, life/30))
}

// earliestRenewal returns the earliest time to replace a certificate: a thirtieth of its life after it was
// issued, by the leader's clock. Otherwise an authority that always asks for a renewal, or a leader whose
// clock is ahead, would cause one order after the other.
func earliestRenewal(s *api.CertificateState, now time.Time) time.Time {
	if s.IssuedAt.After(now) { // the clock was set back
		return time.Time{}
	}
	return s.IssuedAt.Add(s.NotAfter.Sub(s.NotBefore) / 30)
}

// Attempted returns the attempts at a revocation or at an account after one more has failed. until is when the
// authority accepts the next one, if it says so.
func Attempted(a api.ACMEAttempts, problem string, until, now time.Time) api.ACMEAttempts {
	next := api.ACMEAttempts{Failures: a.Failures + 1, Problem: problem}
	next.RetryAt = now.Add(afterError.pause(problem, next.Failures))
	if until.After(next.RetryAt) {
		next.RetryAt = until
	}
	return next
}
