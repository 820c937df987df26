package certs

import (
	"fmt"
	"hash/fnv"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Failure is a failed attempt to get a certificate.
type Failure struct {
	Problem string
	// Asked: the authority refused. Such attempts count against its limits.
	Asked bool
	// Until is when the authority accepts the next attempt, if it says so.
	Until time.Time
	// Over: the order has failed, and the next attempt needs a new one.
	Over bool
}

// Failed returns the state after a failed attempt.
func Failed(s api.CertificateState, host string, f Failure, now time.Time) api.CertificateState {
	s.Failures++
	s.Problem = f.Problem
	s.RetryAt = now.Add(pause(host, s.Failures, f.Asked))
	if f.Until.After(s.RetryAt) {
		s.RetryAt = f.Until
	}
	if f.Over {
		s.Order, s.OrderKey = "", nil
	}
	return s
}

// Pauses after failures. Let's Encrypt accepts five failed validations of a name an hour, and then one
// each 12 minutes. Our own checks cost nothing, and users wait for them after a change of their DNS.
const (
	firstRefused, lastRefused = time.Minute, 6 * time.Hour
	firstChecked, lastChecked = 20 * time.Second, 15 * time.Minute
)

// pause returns the time between a failure and the next attempt. It differs between names by up to a
// quarter, so that the attempts for many names spread.
func pause(host string, failures int, asked bool) time.Duration {
	next, last, factor := firstChecked, lastChecked, time.Duration(2)
	if asked {
		next, last, factor = firstRefused, lastRefused, 4
	}
	for i := 1; i < failures && next < last; i++ {
		next *= factor
	}
	next = min(next, last)
	return next + spread(fmt.Sprint(host, failures), next/4)
}

// spread returns a duration below limit that depends on the text.
func spread(text string, limit time.Duration) time.Duration {
	hash := fnv.New32a()
	hash.Write([]byte(text))
	return limit / (1 << 16) * time.Duration(hash.Sum32()>>16)
}

// askAnyway: each sixth attempt skips the check and asks the authority. The first such attempt comes
// after about ten minutes.
const askAnyway = 6

// MustCheck reports whether the next attempt needs a successful check that the name points here. A check
// from inside can be wrong for ever, for instance behind a router that does not return packets to its own
// public address. So each sixth attempt goes ahead.
func MustCheck(s *api.CertificateState) bool { return s.Failures%askAnyway != askAnyway-1 }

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
