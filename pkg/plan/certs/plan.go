package certs

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

const (
	// maxOrders limits the orders in progress, apart from those that wait for name servers.
	maxOrders = 5
	// maxJobs limits all orders in progress. Let's Encrypt allows 300 pending authorizations.
	maxJobs = 50
	// keepUnused is how long a certificate stays after the last route with its name was removed.
	keepUnused = 3 * 7 * 24 * time.Hour
)

// Job is a name that needs a new certificate now.
type Job struct {
	Name
	State api.CertificateState
	// Interim: the name waits for another authority's certificate, and has none yet.
	Interim bool
	// Watch: the name waits after a refusal. The job only looks whether the name's addresses have changed.
	Watch bool
	// DNS: a DNS account has the name's zone, so a record there validates the name.
	DNS bool
}

// Stage says what a name's job is doing.
type Stage int

const (
	Idle    Stage = iota // the name has no job
	Working              // the job calls the authority or the DNS provider
	Waiting              // the job waits until name servers have its record
)

// room returns how many jobs may start.
func room(busy map[string]Stage) int {
	working := 0
	for _, stage := range busy {
		if stage == Working {
			working++
		}
	}
	return max(0, min(maxOrders-working, maxJobs-len(busy)))
}

// Plan is what is to do now.
type Plan struct {
	Jobs  []Job // for ACME authorities
	Issue []Job // for the front door's own authority
	// Authority: the web page needs the front door's own authority, and there is none.
	Authority bool
	Changes   []api.Change // to commit at once
	Wake      time.Time    // when to plan again if the state does not change; zero: never
}

// Planner makes plans. It remembers decoded files, because most do not change from plan to plan.
type Planner struct{ decoded map[string]decoded } // by host name

type decoded struct {
	version api.Index
	state   api.CertificateState
}

// Plan returns what the certificates need at a time. Busy names have a job already.
func (p *Planner) Plan(snap *api.Snapshot, now time.Time, busy map[string]Stage) Plan {
	var plan Plan
	p.decode(snap)
	authority, settings := OwnAuthority(snap), Settings(snap)
	plan.Authority = authority == nil && snap.Cluster != nil && snap.Cluster.UI != nil
	answers := sync.OnceValue(func() bool { return hasDoor(snap) })
	used, secrets := make(map[string]bool), snap.NewestSecrets()
	for _, name := range Names(snap) {
		used[name.Host] = true
		if state := p.decoded[name.Host].state; state.PEM == nil && name.Issuer != api.IssuerCluster {
			plan.interim(name.Host, state.Interim, authority, now)
		}
		if busy[name.Host] != Idle {
			continue
		}
		state := p.decoded[name.Host].state
		if !state.UnusedSince.IsZero() {
			state.UnusedSince = time.Time{}
			plan.Changes = append(plan.Changes, Write(snap, name.Host, state, now))
		}
		if problem := blocked(snap, name, &settings); problem != "" {
			if state.Problem != problem {
				state = WithoutFailures(state)
				state.Problem, state.Tried = problem, name.Issuer
				plan.Changes = append(plan.Changes, Write(snap, name.Host, state, now))
			}
			continue
		}
		job := Job{Name: name, State: ForAttempt(state, name.Issuer, credentials(secrets, &settings, name.Host))}
		if at := due(&job.State, name, authority, now); at.After(now) {
			plan.WakeBy(at)
			plan.watch(job, now)
			continue
		}
		if name.Issuer == api.IssuerCluster {
			plan.Issue = append(plan.Issue, job)
		} else if job.DNS = DNSAccount(&settings, name.Host) != nil; job.DNS || answers() {
			plan.order(job, busy)
		}
	}
	if snap.IsRehearsal() { // orders would use up the real cluster's rate limits, and change its DNS records
		plan.Jobs = nil
	}
	p.unused(&plan, snap, used, now)
	plan.Changes = api.Merge(plan.Changes)
	slices.SortStableFunc(plan.Jobs, func(a, b Job) int {
		// Names without a certificate first, then those whose certificate ends first. Among equals, the
		// one that has been due the longest.
		return cmp.Or(a.State.NotAfter.Compare(b.State.NotAfter), a.dueSince().Compare(b.dueSince()))
	})
	plan.Jobs = plan.Jobs[:min(len(plan.Jobs), room(busy))]
	return plan
}

// interim plans a temporary certificate from the front door's own authority. The name has HTTPS with it
// until the ACME certificate arrives.
func (p *Plan) interim(host string, present *api.CertificateState, authority *api.DoorAuthority, now time.Time) {
	job := Job{Name: Name{host, api.IssuerCluster}, Interim: true}
	if present != nil {
		job.State = *present
	}
	if at := due(&job.State, job.Name, authority, now); at.After(now) {
		p.WakeBy(at)
	} else {
		p.Issue = append(p.Issue, job)
	}
}

// order plans a job. A name and its wildcard share one DNS record, and some providers replace or remove all
// its values at once. So these two take turns.
func (p *Plan) order(job Job, busy map[string]Stage) {
	twin, isWildcard := strings.CutPrefix(job.Host, "*.")
	if !isWildcard {
		twin = "*." + job.Host
	}
	if !job.DNS || (busy[twin] == Idle && !slices.ContainsFunc(p.Jobs, func(j Job) bool { return j.Host == twin })) {
		p.Jobs = append(p.Jobs, job)
	}
}

// watch plans the next look at the addresses of a name that waits after a refusal.
func (p *Plan) watch(job Job, now time.Time) {
	switch at := job.State.CheckAt; {
	case at.IsZero():
	case at.After(now):
		p.WakeBy(at)
	default:
		job.Watch = true
		p.Jobs = append(p.Jobs, job)
	}
}

func (j *Job) dueSince() time.Time {
	if j.Watch {
		return j.State.CheckAt
	}
	return j.State.RetryAt
}

// ForAttempt returns the state for an attempt. Failures with another issuer or other credentials do not count, nor
// does the order of another issuer.
func ForAttempt(s api.CertificateState, issuer, credentials string) api.CertificateState {
	if s.Tried != issuer {
		s = WithoutFailures(s)
		s.Tried, s.Order, s.OrderKey = issuer, "", nil
	}
	if s.Credentials != credentials {
		s = WithoutFailures(s)
		s.Credentials = credentials
	}
	return s
}

// due returns when a name needs a new certificate; a zero time: now.
func due(s *api.CertificateState, name Name, authority *api.DoorAuthority, now time.Time) time.Time {
	at := s.RenewAt
	if earliest := earliestRenewal(s, now); at.Before(earliest) {
		at = earliest
	}
	if !fits(s, name, authority) {
		at = time.Time{}
	}
	if s.RetryAt.After(at) {
		at = s.RetryAt
	}
	return at
}

// fits reports whether a name has a certificate that may serve until its renewal.
func fits(s *api.CertificateState, name Name, authority *api.DoorAuthority) bool {
	switch {
	case s.PEM == nil, s.Compromised, s.Issuer != name.Issuer:
		return false
	case name.Issuer == api.IssuerCluster:
		return authority != nil && s.Authority == authority.ID()
	}
	return true
}

// blocked returns what a user has to change before a name can get a certificate, or "".
func blocked(snap *api.Snapshot, name Name, settings *api.HTTPSettings) string {
	if name.Issuer == api.IssuerCluster || !strings.HasPrefix(name.Host, "*.") {
		return ""
	}
	account := DNSAccount(settings, name.Host)
	switch {
	case account == nil:
		return fmt.Sprintf("a certificate for %s needs access to the zone's DNS records: add the DNS provider with `orch cluster update --http-dns`, or give the route a certificate of your own", name.Host)
	case snap.FileByName(api.ClassSecret, account.Secret) == nil:
		return fmt.Sprintf("the secret %s with the credentials of the DNS provider %s does not exist: create it with `orch secret create %s FILE`", account.Secret, account.Provider, shell.Word(account.Secret))
	}
	return ""
}

// hasDoor reports whether a front door can answer the authority.
func hasDoor(snap *api.Snapshot) bool {
	for _, t := range snap.Tasks {
		if t.Spec.Door && t.IsReady() {
			return true
		}
	}
	return false
}

// unused marks certificates that no route needs any more, and removes them later. A compromised one gets no
// successor, so it goes at once.
func (p *Planner) unused(plan *Plan, snap *api.Snapshot, used map[string]bool, now time.Time) {
	unused := slices.DeleteFunc(slices.Collect(maps.Keys(p.decoded)), func(host string) bool { return used[host] })
	slices.Sort(unused)
	for _, host := range unused {
		state := p.decoded[host].state
		until := state.UnusedSince.Add(keepUnused)
		switch {
		case isCompromised(&state):
			plan.Changes = append(plan.Changes, Write(snap, host, withdrawn(state, now), now))
		case state.UnusedSince.IsZero():
			state.UnusedSince = now
			plan.Changes = append(plan.Changes, Write(snap, host, state, now))
			plan.WakeBy(now.Add(keepUnused))
		case until.After(now):
			plan.WakeBy(until)
		case len(state.Revocations) == 0:
			plan.Changes = append(plan.Changes, api.DeleteFile(snap.Files[FileID(api.ClassCertificate, host)]))
		}
	}
}

// WakeBy moves Wake to a time, unless it is earlier already.
func (p *Plan) WakeBy(at time.Time) {
	if p.Wake.IsZero() || at.Before(p.Wake) {
		p.Wake = at
	}
}

// decode reads the files that have changed since the last plan.
func (p *Planner) decode(snap *api.Snapshot) {
	next := make(map[string]decoded, len(p.decoded))
	for _, file := range snap.Files {
		if file.Class != api.ClassCertificate {
			continue
		}
		known, ok := p.decoded[file.Name]
		if !ok || known.version != file.Meta.Modified {
			known = decoded{file.Meta.Modified, Read(file)}
		}
		next[file.Name] = known
	}
	p.decoded = next
}

// Read returns the state in a file. A damaged file counts as an empty one.
func Read(file *api.File) api.CertificateState {
	return *cmp.Or(valueIn[api.CertificateState](file), &api.CertificateState{})
}

// State returns the state of a name's certificate.
func State(snap *api.Snapshot, host string) api.CertificateState {
	return Read(snap.Files[FileID(api.ClassCertificate, host)])
}

// Write returns the change that stores the state of a name's certificate.
func Write(snap *api.Snapshot, host string, state api.CertificateState, now time.Time) api.Change {
	return Store(snap, api.ClassCertificate, host, state, now)
}

// Store returns the change that stores a value in the file of that class and name.
func Store(snap *api.Snapshot, class api.FileClass, name string, value any, now time.Time) api.Change {
	id := FileID(class, name)
	next := api.File{ID: id, Class: class, Name: name, CreatedAt: now}
	if old := snap.Files[id]; old != nil {
		next = *old
	}
	data, err := json.Marshal(value)
	if err != nil {
		panic(err) // these types always have a JSON form
	}
	next.Data, next.UpdatedAt = data, now
	return api.Change{File: &next}
}

// OwnAuthority returns the front door's own authority. It is nil if there is none, or if it belongs to a
// former authority of the nodes.
func OwnAuthority(snap *api.Snapshot) *api.DoorAuthority {
	authority := valueIn[api.DoorAuthority](snap.Files[FileID(api.ClassDoorKey, api.DoorKeyAuthority)])
	if authority == nil || snap.Cluster == nil || authority.Of != snap.Cluster.Issuer().ID() {
		return nil
	}
	return authority
}

// valueIn returns the value that Store has written to a file. It is nil if the file is missing or damaged.
func valueIn[T any](file *api.File) *T {
	value := new(T)
	if file == nil || json.Unmarshal(file.Data, value) != nil {
		return nil
	}
	return value
}

// Issued records a new certificate: the bundle has leaf, its chain and its key.
func Issued(s *api.CertificateState, name Name, bundle []byte, leaf *x509.Certificate, renewAt, now time.Time) {
	retire(s, now)
	s.PEM, s.Issuer, s.Tried = bundle, name.Issuer, name.Issuer
	s.NotBefore, s.NotAfter, s.RenewAt, s.IssuedAt = leaf.NotBefore, leaf.NotAfter, renewAt, now
	s.Order, s.OrderKey, s.Interim = "", nil, nil
	*s = WithoutFailures(*s)
	if name.Issuer != api.IssuerCluster {
		s.Authority = ""
	}
}
