package certs

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// ReplaceAll returns the changes that mark all stored certificates as compromised. The leader then replaces and
// revokes them. The changes concern only files, so they fit into a larger commit. A marked certificate needs no
// change, but a call after its replacement marks the new one, and authorities limit such orders.
func ReplaceAll(snap *api.Snapshot, now time.Time) []api.Change {
	return Replace(snap, Stored(snap), now)
}

// Replace is like ReplaceAll for some host names. Each name may occur once.
func Replace(snap *api.Snapshot, hosts []string, now time.Time) (changes []api.Change) {
	for _, host := range hosts {
		state := State(snap, host)
		if markCompromised(&state) {
			changes = append(changes, Write(snap, host, state, now))
		}
	}
	return changes
}

// markCompromised marks a name's certificate, and reports whether the state has changed. An order in progress
// ends, because its key is as old as the certificate's.
func markCompromised(s *api.CertificateState) bool {
	if !HasCertificate(s) || isCompromised(s) {
		return false
	}
	cmp.Or(s.Interim, s).Compromised = true
	s.Order, s.OrderKey = "", nil
	*s = WithoutFailures(*s)
	s.Revocations = slices.Concat(s.Revocations, s.Earlier)
	s.Earlier = nil
	for i := range s.Revocations {
		s.Revocations[i].ACMEAttempts = api.ACMEAttempts{}
	}
	return true
}

// HasCertificate reports whether a name has a certificate, or an interim one.
func HasCertificate(s *api.CertificateState) bool { return cmp.Or(s.Interim, s).PEM != nil }

// isCompromised reports whether a name's certificate, or its interim one, awaits its replacement.
func isCompromised(s *api.CertificateState) bool { return cmp.Or(s.Interim, s).Compromised }

// retire records that the present certificate stops serving. The lists of s get new arrays, because a Planner
// may share the old ones.
func retire(s *api.CertificateState, now time.Time) {
	former := []api.Revocation{{PEM: s.PEM, Directory: s.Issuer, NotAfter: s.NotAfter, Since: now}}
	switch {
	case s.PEM == nil, s.Issuer == api.IssuerCluster: // the front door's own authority cannot revoke
	case s.Compromised:
		s.Revocations = slices.Concat(s.Revocations, former)
	default:
		s.Earlier = slices.Concat(s.Earlier, former)
	}
	s.Earlier = slices.DeleteFunc(slices.Clone(s.Earlier), func(r api.Revocation) bool { return now.After(r.NotAfter) })
	s.Compromised = false
}

// withdrawn returns the state of a name without a route, after its compromised certificate has been taken away.
func withdrawn(s api.CertificateState, now time.Time) api.CertificateState {
	retire(&s, now)
	return api.CertificateState{Revocations: s.Revocations, UnusedSince: s.UnusedSince}
}

// Revocation is a certificate that awaits its revocation.
type Revocation struct {
	Host string
	api.Revocation
}

// Revocations returns the certificates that await their revocation, sorted by host name. A rehearsal has none,
// because the real cluster may still serve them.
func (p *Planner) Revocations(snap *api.Snapshot) (list []Revocation) {
	if snap.IsRehearsal() {
		return nil
	}
	p.decode(snap)
	for host, known := range p.decoded {
		for _, r := range known.state.Revocations {
			list = append(list, Revocation{host, r})
		}
	}
	slices.SortStableFunc(list, func(a, b Revocation) int { return cmp.Compare(a.Host, b.Host) })
	return list
}

// ReplaceKeys returns the changes that make the leader replace the keys that only managers know: the ACME account
// and the front door's own authority. A replacement of the nodes' authority has the same effect from its start.
// The changes concern other files than those of ReplaceAll. Put both into one commit, so that no new certificate
// comes from the old account.
func ReplaceKeys(snap *api.Snapshot, now time.Time) (changes []api.Change) {
	if account := Account(snap); account != nil && !account.Compromised {
		account.Compromised = true
		changes = append(changes, WriteAccount(snap, account, now))
	}
	if file := snap.Files[FileID(api.ClassDoorKey, api.DoorKeyAuthority)]; file != nil {
		changes = append(changes, api.DeleteFile(file))
	}
	return changes
}

// Stored returns the host names that have a stored state, sorted. Some may have no route any more.
func Stored(snap *api.Snapshot) (hosts []string) {
	for _, file := range snap.Files {
		if file.Class == api.ClassCertificate {
			hosts = append(hosts, file.Name)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// Pending returns what is left of all replacements.
func Pending(snap *api.Snapshot) *api.CertificateReplacement { return new(Planner).Pending(snap) }

// Pending is like the function Pending, for a caller that asks often.
func (p *Planner) Pending(snap *api.Snapshot) *api.CertificateReplacement {
	p.decode(snap)
	left := &api.CertificateReplacement{Account: pendingAccount(snap), Supplied: Supplied(snap)}
	for _, host := range slices.Sorted(maps.Keys(p.decoded)) {
		state := p.decoded[host].state
		present := cmp.Or(state.Interim, &state)
		if present.Issuer == api.IssuerCluster {
			left.Irrevocable = append(left.Irrevocable, host)
		}
		switch {
		case present.Compromised:
			left.Hosts = append(left.Hosts, api.PendingCertificate{Host: host, Problem: replacementProblem(snap, host, &state)})
		case len(state.Revocations) > 0:
			left.Hosts = append(left.Hosts, api.PendingCertificate{Host: host, Replaced: true, Problem: revocationProblem(snap, &state)})
		}
	}
	return left
}

// inRehearsal is the problem of all work that needs an ACME authority, in a rehearsal.
const inRehearsal = "a rehearsal sends no requests to a CA"

// replacementProblem returns why a compromised certificate has no successor, or "" if the leader is at work.
func replacementProblem(snap *api.Snapshot, host string, s *api.CertificateState) string {
	settings := Settings(snap)
	switch {
	case s.Interim != nil, issuer(host, &settings) == api.IssuerCluster, !s.UnusedSince.IsZero(): // no ACME order is needed
		return ""
	case s.Problem != "":
		return s.Problem
	case snap.IsRehearsal():
		return inRehearsal
	case DNSAccount(&settings, host) == nil && !hasDoor(snap):
		return "no front door runs that could answer the CA: see `orch why " + api.DoorServiceName + "`"
	}
	return ""
}

// revocationProblem returns why a former certificate of a name is not revoked, or "" if the leader is at work.
func revocationProblem(snap *api.Snapshot, s *api.CertificateState) (problem string) {
	if snap.IsRehearsal() {
		return inRehearsal
	}
	for _, r := range s.Revocations {
		problem = cmp.Or(problem, r.Problem)
	}
	return problem
}

// Supplied returns the host names whose certificates are in users' secrets, sorted.
func Supplied(snap *api.Snapshot) (list []api.SuppliedCertificate) {
	secrets := make(map[string]string)
	for _, svc := range api.Sorted(snap.Services) {
		for _, route := range svc.Spec.HTTP {
			if route.Certificate == "" {
				continue
			}
			for _, host := range append([]string{route.Host}, route.Redirect...) {
				secrets[host] = route.Certificate
			}
		}
	}
	for _, host := range slices.Sorted(maps.Keys(secrets)) {
		list = append(list, api.SuppliedCertificate{Host: host, Secret: secrets[host]})
	}
	return list
}
