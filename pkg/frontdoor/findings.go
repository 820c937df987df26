package frontdoor

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// problems returns the first problem of each service's host names. A service that was stopped on purpose has none.
func problems(snap *api.Snapshot, now time.Time, mismatches *mismatchFinder) (list []api.Problem) {
	seen := make(map[string]bool)
	for _, svc := range snap.Services {
		if isStopped(svc) {
			seen[svc.Spec.Name] = true
		}
	}
	for _, r := range ListRoutes(snap, now) {
		if r.Problem != "" && !seen[r.Service] {
			seen[r.Service] = true
			list = append(list, api.Problem{Kind: api.KindService, Name: r.Service, Code: api.ProblemRoute, Why: r.Host + ": " + r.Problem, Do: "`orch http ls` shows the problems of all host names"})
		}
	}
	for _, m := range mismatches.find(snap, find.Services(snap, "")) {
		if !seen[m.service] {
			seen[m.service] = true
			list = append(list, api.Problem{Kind: api.KindService, Name: m.service, Code: api.ProblemRoute, Why: m.host + m.path + ": " + m.why, Do: m.do})
		}
	}
	return list
}

// hostNameFacts describes the certificate of each host name that needs one, sorted by name.
func hostNameFacts(snap *api.Snapshot, now time.Time) []api.HostNameFacts {
	validity := func(begins, ends time.Time) *api.Validity {
		return &api.Validity{Ends: ends, Left: ends.Sub(now), Life: ends.Sub(begins)}
	}
	var list []api.HostNameFacts
	secrets, seen := snap.NewestSecrets(), make(map[string]bool)
	for _, route := range ListRoutes(snap, now) {
		if route.Certificate == nil || seen[route.Host] {
			continue
		}
		seen[route.Host] = true
		f := api.HostNameFacts{Host: route.Host, Service: route.Service, Secret: route.Certificate.Secret}
		if f.Secret != "" {
			own := certs.ReadOwn(f.Secret, secrets[f.Secret])
			if f.Problem = own.Problem(f.Host, now); own.Leaf != nil {
				f.Certificate = validity(own.Leaf.NotBefore, own.Leaf.NotAfter)
			}
		} else {
			state := certs.State(snap, f.Host)
			if f.Problem = state.Problem; len(state.PEM) > 0 {
				f.Certificate = validity(state.NotBefore, state.NotAfter)
			}
		}
		list = append(list, f)
	}
	return list
}
