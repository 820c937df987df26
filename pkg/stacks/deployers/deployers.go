// Package deployers is the feature that confines users with the role deployer to their stacks.
//
// A call passes up to three checks. procedures.go has the procedures that a deployer may call, judges each request
// before it has any effect, and filters the response. result.go judges the changes that a request leads to, against
// the state that they are committed to. Both use the rules for a spec in spec.go. The tests fail for a procedure or a
// field without a verdict.
//
// A rule judges a value as it is used: after placeholders are filled in, parts are joined, and letters change their case. So
// a rule calls the function that the value's user calls. A value that only a node can resolve is refused: see paths.go.
//
// link_local.go decides which stacks may not call a cloud's metadata service. The nodes enforce that.
package deployers

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// New returns the feature.
func New() feature.Feature {
	return feature.Feature{Name: "deployers", Limit: limit, Preflight: preflight, Facts: addFacts, Check: endConfinement, Plan: planConfinement}
}

func limit(m *feature.Manager, user *api.User, procedure string) (feature.Limits, error) {
	rule, allowed := rules[procedure]
	if !allowed || user.Scope == nil {
		return nil, api.Errorf(api.CodeDenied, "user %s is a deployer, and may only work with its own stacks: ask an admin to run this command", user.Name)
	}
	return &limits{m, user, rule}, nil
}

// limits implements feature.Limits for one call.
type limits struct {
	manager *feature.Manager
	user    *api.User
	rule    rule
}

func (l *limits) judge() *judge { return newJudge(l.user, l.manager.Replica.LastKnown()) }

func (l *limits) Request(ctx context.Context, req any) error {
	j := l.judge()
	l.rule.request(j, req)
	return l.withVolumes(ctx, j)
}

func (l *limits) Restores(ctx context.Context, specs []api.ServiceSpec) error {
	j := l.judge()
	j.restored(specs)
	return l.withVolumes(ctx, j)
}

// withVolumes returns a judge's verdict, after the nodes have described the volumes that the judge has seen.
func (l *limits) withVolumes(ctx context.Context, j *judge) error {
	if j.err() == nil {
		j.madeVolumes(find.Nodes(j.snap), askVolumes(ctx, l.manager, j))
	}
	return j.err()
}

func (l *limits) Response(res any) { l.rule.response(l.judge(), res) }

func (l *limits) Judge(p *change.Plan) error {
	j := newJudge(l.user, p.Before())
	j.result(p.Changes, p.Outcomes)
	return j.err()
}

func (l *limits) Sees(svc *api.Service) bool { return l.judge().ownsService(svc) || followsRoutes(svc) }

func (l *limits) LocalImage(image string) error {
	j := l.judge()
	j.need(api.GrantImage.Of(repository(image)), "use the nodes' own image %s", image)
	return j.err()
}

// addFacts tells `orch doctor` when the access of each user ends, and which stored paths no grant allows.
func addFacts(snap *api.Snapshot, now time.Time, facts *api.NodeFacts) {
	facts.PathWarnings = pathWarnings(snap)
	for _, u := range snap.Cluster.Users {
		if !u.Expires.IsZero() {
			facts.Users = append(facts.Users, api.AccessFacts{User: u.Name, Ends: u.Expires, Left: u.Expires.Sub(now), Renewed: u.RenewedUntil.After(now)})
		}
	}
}
