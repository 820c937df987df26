package acme

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/orch-dev/orch/pkg/plan/certs"
)

// issued is a new certificate.
type issued struct {
	bundle  []byte // chain and key, PEM
	leaf    *x509.Certificate
	renewAt time.Time
}

// overError is an error after which the order cannot be continued.
type overError struct{ error }

func (e overError) Unwrap() error { return e.error }

// checkError is a problem that the user has to solve before the authority is asked.
type checkError string

func (e checkError) Error() string { return string(e) }

// limitedPause follows a rate limit whose end the authority does not say.
const limitedPause = time.Hour

// explain says what a failure means for the next attempt, and for the user.
func (m *Manager) explain(ctx context.Context, job *attempt, err error) certs.Failure {
	authority := nameOf(job.Issuer)
	failure := certs.Failure{Until: job.retryAfter, Elsewhere: job.found.problem != "", Over: errors.As(err, new(overError))}
	var check checkError
	problem := problemOf(err)
	switch {
	case errors.As(err, &check):
		failure.Problem = check.Error() + job.aboutRecord()
	case problem == nil:
		failure.Problem = fmt.Sprintf("no certificate from the CA %s: %v", authority, err)
	case problem.Type == acme.ProblemTypeAccountDoesNotExist:
		failure.Problem = fmt.Sprintf("the CA %s no longer knows the cluster's account: orch will register it again", authority)
		m.forgetAccount(ctx, job.accountKey)
	case m.replaceIfLost(ctx, job, problem):
		failure.Problem = fmt.Sprintf("the CA %s no longer accepts the key of the cluster's account: orch will register a new account", authority)
	default:
		failure.Problem = fmt.Sprintf("the CA %s refuses: %s", authority, detailOf(problem))
		failure.Asked, failure.Over = true, failure.Over || !passes(problem)
		if problem.Type == acme.ProblemTypeExternalAccountRequired {
			failure.Problem += ": give the account's key with `orch cluster update --http-eab`"
		}
		if !passes(problem) {
			failure.Seen = job.found.seen
			failure.Problem += job.aboutRecord()
		}
	}
	if job.noDNS != nil {
		failure.Problem = fmt.Sprintf("%v; validation by HTTP fails too: %s", job.noDNS, failure.Problem)
		failure.Elsewhere = false // each attempt calls the DNS provider, so the pauses grow
	}
	if problem != nil && problem.Type == acme.ProblemTypeRateLimited {
		if failure.Until.IsZero() {
			failure.Until = m.Now().Add(limitedPause)
		}
		m.mu.Lock()
		m.slow = m.Now().Add(limited)
		m.mu.Unlock()
	}
	return failure
}

// aboutRecord returns what the leader knows about a DNS record that the provider or the authority has refused, or "".
func (a *attempt) aboutRecord() string {
	switch {
	case a.noDNS != nil:
		return ""
	case a.doubt != nil:
		return fmt.Sprintf("; orch cannot ask the public name servers (%v): let the managers reach port 53 on the internet, "+
			"or give their daemons a public resolver with --resolv-conf", a.doubt)
	case a.unseen != nil:
		return fmt.Sprintf("; orch has not seen the record either (%v): check that the DNS provider serves the zone", a.unseen)
	}
	return ""
}

// nameOf returns the name of an authority in messages.
func nameOf(directory string) string {
	if u, err := url.Parse(directory); err == nil {
		return u.Host
	}
	return directory
}

// reasonOf returns the authority's explanation of an error, or the error's own text.
func reasonOf(err error) string {
	if problem := problemOf(err); problem != nil {
		return detailOf(problem)
	}
	return err.Error()
}

// isProblem reports whether the authority has answered with a type of problem.
func isProblem(err error, problemType string) bool {
	problem := problemOf(err)
	return problem != nil && problem.Type == problemType
}

// detailOf returns the authority's explanation. Some authorities put it into problems of single names.
func detailOf(p *acme.Problem) string {
	text := cmp.Or(p.Detail, p.Title, p.Type)
	for _, sub := range p.Subproblems {
		text += "; " + sub.Detail
	}
	return text
}

// problemOf returns the authority's answer in an error; nil: the authority has not refused.
func problemOf(err error) *acme.Problem {
	if value, is := errors.AsType[acme.Problem](err); is {
		return &value
	}
	pointer, _ := errors.AsType[*acme.Problem](err)
	return pointer
}

// passes reports whether a failure is temporary: the same order may succeed later.
func passes(p *acme.Problem) bool {
	return p.Type == acme.ProblemTypeRateLimited || p.Type == acme.ProblemTypeServerInternal || p.Type == acme.ProblemTypeBadNonce
}

func isRefusal(err error) bool {
	problem := problemOf(err)
	return problem != nil && !passes(problem) && problem.Type != acme.ProblemTypeAccountDoesNotExist
}

// attemptKey is for the attempt in the context of its requests.
type attemptKey struct{}

// patient is a transport that records Retry-After.
type patient struct{ *http.Transport }

func (p patient) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := p.Transport.RoundTrip(req)
	a, _ := req.Context().Value(attemptKey{}).(*attempt)
	if err != nil || a == nil || res.StatusCode < 400 {
		return res, err
	}
	if seconds, err := strconv.Atoi(res.Header.Get("Retry-After")); err == nil && seconds >= 0 {
		a.retryAfter = time.Now().Add(time.Duration(seconds) * time.Second)
	} else if at, err := http.ParseTime(res.Header.Get("Retry-After")); err == nil {
		a.retryAfter = at
	}
	return res, nil
}
