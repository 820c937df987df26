// Package frontdoor is the feature that serves host names. It keeps the global service whose tasks are the reverse
// proxy (pkg/frontdoor/httpproxy), checks routes, and has the leader order certificates (pkg/frontdoor/acme).
package frontdoor

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/acme"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what the feature needs from its node.
type Config struct {
	// ResolvConf is the file with the name servers that orders of certificates ask.
	ResolvConf string
	// Stats returns what the node's front doors have reported.
	Stats func() map[api.TaskID]api.DoorStats
}

// New returns the feature.
func New(cfg Config) feature.Feature {
	mismatches := new(mismatchFinder)
	replacements := new(replacementFinder)
	return feature.Feature{
		Name:    "front door",
		Exposed: exposed,
		Check:   check,
		Plan: func(snap *api.Snapshot, now time.Time, newID func() string) ([]api.Change, time.Time) {
			return append(planService(snap, newID, now), forgetRemovedProxies(snap)...), time.Time{}
		},
		Preflight: preflight,
		Configure: configure,
		Problems: func(snap *api.Snapshot, now time.Time) []api.Problem {
			return append(problems(snap, now, mismatches), replacementProblems(replacements.find(snap))...)
		},
		Facts: func(snap *api.Snapshot, now time.Time, facts *api.NodeFacts) {
			facts.HostNames = hostNameFacts(snap, now)
		},
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			s := server{m, mismatches, replacements}
			rpc.Serve(mux, api.CallRoutes, s.routes)
			rpc.Serve(mux, api.CallRetryCertificate, s.retry)
			rpc.Serve(mux, api.CallReplaceCertificates, s.replace)
			rpc.Serve(mux, api.CallCertificateReplacement, s.replacement)
			rpc.ServeStreamWithin(mux, api.CallDoorSecrets, receiveTime, s.secrets)
		},
		ServeNode: func(mux *rpc.Mux) { rpc.Serve(mux, api.CallDoorFailures, cfg.failures) },
		RunLeader: cfg.orderCertificates,
	}
}

// server answers the managers' procedures.
type server struct {
	*feature.Manager
	mismatches   *mismatchFinder
	replacements *replacementFinder
}

func (cfg Config) orderCertificates(ctx context.Context, m *feature.Manager) {
	acme.New(acme.Config{
		State: m.Replica, Acked: m.Tracker.Acked, ResolvConf: cfg.ResolvConf, Rand: m.Rand, Now: m.Now, Log: m.Log.With("part", "certificates"),
	}).Run(ctx)
}
