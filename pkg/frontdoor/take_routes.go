package frontdoor

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// takeRoutes removes the routes that a stack now has from the services of other stacks. Both changes are
// one entry, so every request finds one of the two services.
func takeRoutes(p *change.Plan, stack string) error {
	takers := make(map[api.RouteKey]*api.Service)
	for _, o := range p.Outcomes {
		for i := range o.Service.Spec.HTTP {
			for key := range o.Service.Spec.HTTP[i].Keys() {
				if o.Action != api.ActionRemoved {
					takers[key] = o.Service
				}
			}
		}
	}
	serving := change.ServingIn(p.Before())
	for _, svc := range find.Services(p.After(), "") {
		spec, taken := svc.Spec, []api.RouteKey(nil)
		if svc.Stack != stack {
			spec.HTTP, taken = withoutKeys(p, svc.Spec.HTTP, takers)
			spec.HTTP = slices.DeleteFunc(spec.HTTP, func(r api.HTTPRoute) bool { return movesAlong(p, &r, taken) })
		}
		for _, key := range taken {
			taker := takers[key]
			if serving[svc.ID] && !serving[taker.ID] {
				return api.Errorf(api.CodeConflict, "service %s has no ready task, so requests for %s would fail: deploy it first without this route, or with another host name", taker.Spec.Name, key)
			}
			p.Warn("%s moves from %s to %s; take it out of the other compose file", key, svc.Spec.Name, taker.Spec.Name)
		}
		if len(taken) > 0 {
			next := svc.ByHand(spec, p.Now())
			next.GaveRoutes = true
			p.Add(api.Change{Service: next})
		}
	}
	return nil
}

// movesAlong reports whether the stack replaces a route that has no key, since it takes another route of the
// same service and host name. Other such routes stay, because they may guard a part of the host name.
func movesAlong(p *change.Plan, r *api.HTTPRoute, taken []api.RouteKey) bool {
	if !r.Shares() || !slices.ContainsFunc(taken, func(key api.RouteKey) bool { return key.Host == r.Host }) {
		return false
	}
	for _, o := range p.Outcomes {
		if o.Action != api.ActionRemoved && slices.ContainsFunc(o.Service.Spec.HTTP, func(own api.HTTPRoute) bool { return own.Host == r.Host && own.Path == r.Path }) {
			return true
		}
	}
	return false
}

// withoutKeys returns the routes and redirects that have none of the keys, and the keys that they had.
func withoutKeys(p *change.Plan, routes []api.HTTPRoute, keys map[api.RouteKey]*api.Service) (rest []api.HTTPRoute, found []api.RouteKey) {
	has := func(key api.RouteKey) bool {
		if keys[key] != nil {
			found = append(found, key)
		}
		return keys[key] != nil
	}
	for _, r := range routes {
		var redirects []string
		for _, from := range r.Redirect {
			if !has(api.RouteKey{Host: from}) {
				redirects = append(redirects, from)
			}
		}
		if r.Redirect = redirects; r.Shares() || !has(api.RouteKey{Host: r.Host, Path: r.Path}) {
			rest = append(rest, r)
		} else if len(redirects) > 0 {
			p.Warn("%s is no longer redirected to %s: add the redirect to this compose file", strings.Join(redirects, ", "), r.Host)
		}
	}
	return rest, found
}
