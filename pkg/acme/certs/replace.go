package certs

import (
	"bytes"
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
	present := cmp.Or(s.Interim, s)
	if present.PEM == nil || present.Compromised {
		return false
	}
	present.Compromised = true
	s.Order, s.OrderKey = "", nil
	*s = WithoutFailures(*s)
	return true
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

// WriteAccount returns the change that stores the ACME account.
func WriteAccount(snap *api.Snapshot, account *api.ACMEAccount, now time.Time) api.Change {
	return Store(snap, api.ClassDoorKey, api.DoorKeyAccount, account, now)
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
func Pending(snap *api.Snapshot) *api.CertificateReplacement {
	left := &api.CertificateReplacement{Account: pendingAccount(snap), Supplied: Supplied(snap)}
	for _, host := range Stored(snap) {
		state := State(snap, host)
		present := cmp.Or(state.Interim, &state)
		if present.Issuer == api.IssuerCluster {
			left.Irrevocable = append(left.Irrevocable, host)
		}
		switch {
		case present.Compromised:
			left.Hosts = append(left.Hosts, api.PendingCertificate{Host: host, Problem: present.Problem})
		case len(state.Revocations) > 0:
			left.Hosts = append(left.Hosts, api.PendingCertificate{Host: host, Replaced: true, Problem: RevocationProblem(&state)})
		}
	}
	return left
}

// RevocationProblem returns why a former certificate of a name is not revoked, or "".
func RevocationProblem(s *api.CertificateState) (problem string) {
	for _, r := range s.Revocations {
		problem = cmp.Or(problem, r.Problem)
	}
	return problem
}

// pendingAccount returns what is left of the account's replacement, or nil.
func pendingAccount(snap *api.Snapshot) *api.PendingAccount {
	account := Account(snap)
	if account == nil {
		return nil
	}
	var problems []string
	if MustReplace(snap, account) {
		problems = append(problems, "")
	}
	for _, former := range account.Former {
		if !bytes.Equal(former.Key, account.Key) {
			problems = append(problems, former.Problem)
		}
	}
	if account.Registration != nil {
		problems = append(problems, account.Registration.Problem)
	}
	if len(problems) == 0 {
		return nil
	}
	return &api.PendingAccount{Problem: cmp.Or(problems...)}
}

// MustReplace reports whether the account's key is compromised, or belongs to a former authority of the nodes.
// No order may use such an account.
func MustReplace(snap *api.Snapshot, account *api.ACMEAccount) bool {
	return account.Compromised || cmp.Or(account.Of, snap.Cluster.Authority.ID()) != snap.Cluster.Issuer().ID()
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
