package frontdoor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// replace marks certificates as compromised. The leader's loop then replaces and revokes them.
func (s server) replace(ctx context.Context, req *api.ReplaceCertificatesRequest) (*api.ReplacedCertificates, error) {
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.ReplacedCertificates, error) {
		return planReplacement(snap, req, s.Now())
	})
}

// planReplacement returns the changes that mark the requested certificates. It marks all of them or none.
func planReplacement(snap *api.Snapshot, req *api.ReplaceCertificatesRequest, now time.Time) ([]api.Change, *api.ReplacedCertificates, error) {
	if err := snap.RefuseInRehearsal("replaces no certificate"); err != nil {
		return nil, nil, err
	}
	if req.All == (len(req.Hosts) > 0) {
		return nil, nil, api.Errorf(api.CodeInvalid, "give either host names or --all")
	}
	res, supplied := &api.ReplacedCertificates{}, certs.Supplied(snap)
	if req.All {
		res.Hosts = slices.DeleteFunc(certs.Stored(snap), func(host string) bool { return !hasCertificate(snap, host) })
		res.Supplied = supplied
	}
	for _, typed := range req.Hosts {
		host := hostName(typed)
		if err := checkReplaceable(snap, host, supplied); err != nil {
			return nil, nil, err
		}
		res.Hosts = append(res.Hosts, host)
	}
	slices.Sort(res.Hosts)
	res.Hosts = slices.Compact(res.Hosts)
	routed := make(map[string]bool)
	for _, name := range certs.Names(snap) {
		routed[name.Host] = true
	}
	for _, host := range res.Hosts {
		if !routed[host] {
			res.Unrouted = append(res.Unrouted, host)
		}
		if state := certs.State(snap, host); cmp.Or(state.Interim, &state).Issuer == api.IssuerCluster {
			res.Irrevocable = append(res.Irrevocable, host)
		}
	}
	return certs.Replace(snap, res.Hosts, now), res, nil
}

func hasCertificate(snap *api.Snapshot, host string) bool {
	state := certs.State(snap, host)
	return certs.HasCertificate(&state)
}

// checkReplaceable refuses a host name whose certificate the cluster cannot replace.
func checkReplaceable(snap *api.Snapshot, host string, supplied []api.SuppliedCertificate) error {
	if at := slices.IndexFunc(supplied, func(c api.SuppliedCertificate) bool { return c.Host == host }); at >= 0 {
		return api.Errorf(api.CodeConflict, "%s", supplied[at].Advice())
	}
	if !hasCertificate(snap, host) {
		return api.Errorf(api.CodeNotFound, "the cluster has no certificate for %q: give the name as `orch http ls` lists it, and a wildcard with its *", host)
	}
	return nil
}

// replacement returns what is left of all replacements.
func (s server) replacement(context.Context, *api.Empty) (*api.CertificateReplacement, error) {
	snap := s.Replica.Snapshot()
	if snap.Cluster == nil {
		return nil, feature.NoState()
	}
	return s.replacements.find(snap), nil
}

// replacementFinder remembers the decoded certificates, because problems are looked for often.
type replacementFinder struct {
	mu      sync.Mutex
	planner certs.Planner
}

func (f *replacementFinder) find(snap *api.Snapshot) *api.CertificateReplacement {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.planner.Pending(snap)
}

// replacementProblems returns a problem for each replacement whose last attempt has failed.
func replacementProblems(left *api.CertificateReplacement) (list []api.Problem) {
	const retries = "orch keeps trying; fix the cause, or wait until the CA answers again"
	add := func(name, why, do string) {
		list = append(list, api.Problem{Kind: api.KindCluster, Name: name, Code: api.ProblemNotReplaced, Why: why, Do: do})
	}
	for _, c := range left.Hosts {
		switch {
		case c.Problem == "":
		case c.Replaced:
			add("certificate "+c.Host, c.Problem, retries)
		default:
			add("certificate "+c.Host, "the compromised certificate still serves: "+c.Problem,
				fmt.Sprintf("orch keeps trying; once the cause is fixed, `orch http retry %s` tries at once", shell.Word(c.Host)))
		}
	}
	if left.Account != nil && left.Account.Problem != "" {
		add("ACME account", left.Account.Problem, "follow the advice in the problem, if it has any; otherwise "+retries)
	}
	return list
}
