// Package pastroutes decides which routes a stack has after a rollback to an earlier release. It is a planner.
package pastroutes

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/find"
)

// route is an HTTP route with the name of its service.
type route struct {
	api.HTTPRoute
	service string
}

func routesOf(specs ...api.ServiceSpec) (routes []route) {
	for _, spec := range specs {
		for _, r := range spec.HTTP {
			routes = append(routes, route{r, spec.Name})
		}
	}
	return routes
}

// same returns the route for the same requests, or nil.
func (r *route) same(among []route) *route {
	if at := slices.IndexFunc(among, func(o route) bool { return r.SameRequests(o.HTTPRoute) }); at >= 0 {
		return &among[at]
	}
	return nil
}

// heir returns the route that gets the requests of r without it, or nil.
func (r *route) heir(among []route) (best *route) {
	for i, o := range among {
		if r.below(o) && (best == nil || len(o.Path) > len(best.Path)) {
			best = &among[i]
		}
	}
	return best
}

// below reports whether another route covers the host name and the path.
func (r *route) below(o route) bool {
	_, domain, _ := strings.Cut(r.Host, ".")
	return (o.Host == r.Host || o.Host == "*."+domain) && strings.HasPrefix(r.Path+"/", o.Path+"/")
}

// Releases yields the services of a stack's releases, from the newest to the target of the rollback.
type Releases = iter.Seq2[[]api.ServiceSpec, error]

// Restore returns specs, the services of the target, with their routes after the rollback. They also keep the other
// parts of today's specs that api.ServiceSpec.BackTo keeps.
//
// No route takes its form from the target, which may lack a password that came later. Today's routes stay, and
// a route that the stack has lost since returns in its last form. The target only says which service gets a route.
func Restore(snap *api.Snapshot, stack string, since Releases, specs []api.ServiceSpec) (restored []api.ServiceSpec, warnings []string, _ error) {
	var own, all []route
	for _, svc := range find.Services(snap, "") {
		if all = append(all, routesOf(svc.Spec)...); svc.Stack == stack {
			own = append(own, routesOf(svc.Spec)...)
		}
	}
	wanted := routesOf(specs...)
	lost, err := lostRoutes(since, wanted, own)
	if err != nil {
		return nil, nil, err
	}
	back, warnings := returnable(snap, lost, all)
	byService := assign(slices.Concat(own, back), wanted, specs)
	for _, old := range specs {
		today := old
		if svc := snap.ServiceByName(old.Name); svc != nil {
			today = svc.Spec
		}
		today.HTTP = byService[old.Name]
		restored = append(restored, today.BackTo(&old))
	}
	return restored, warnings, nil
}

// assign gives routes to the target's services, whose own routes are wanted.
func assign(routes, wanted []route, specs []api.ServiceSpec) map[string][]api.HTTPRoute {
	byService := make(map[string][]api.HTTPRoute)
	for _, r := range routes {
		stays := slices.ContainsFunc(specs, func(s api.ServiceSpec) bool { return s.Name == r.service && s.NoRoutes() == "" })
		was, heir := r.same(wanted), r.heir(wanted)
		switch {
		case r.Shares() && slices.ContainsFunc(wanted, func(o route) bool { return o.service == r.service && r.SameRequests(o.HTTPRoute) }):
		case was != nil:
			r.service = was.service
		case stays:
		case r.Guarded() && heir != nil: // otherwise the heir would serve the path to everybody
			r.service, r.Port, r.Protocol, r.ProxyProtocol, r.Strip = heir.service, heir.Port, heir.Protocol, heir.ProxyProtocol, false
		default:
			continue
		}
		byService[r.service] = append(byService[r.service], r.HTTPRoute)
	}
	return byService
}

// lostRoutes returns the last form of the wanted routes that the stack does not have today, and of the protected
// routes that were below them.
func lostRoutes(since Releases, wanted, today []route) (lost []route, _ error) {
	missing := slices.DeleteFunc(slices.Clone(wanted), func(r route) bool { return r.same(today) != nil })
	for specs, err := range since {
		if err != nil || len(missing) == 0 {
			return lost, err
		}
		had, known := routesOf(specs...), slices.Concat(today, lost)
		found := slices.DeleteFunc(slices.Clone(had), func(r route) bool { return r.same(missing) == nil })
		for _, r := range had {
			if r.same(known) == nil && (r.same(missing) != nil || r.Guarded() && r.heir(found) != nil) {
				lost = append(lost, r)
			}
		}
		missing = slices.DeleteFunc(missing, func(r route) bool { return r.same(had) != nil })
	}
	return lost, nil
}

// returnable returns the lost routes that fit among today's routes of the cluster, and warns about the others.
func returnable(snap *api.Snapshot, lost, today []route) (routes []route, warnings []string) {
	taken := make(map[api.RouteKey]string)
	for _, r := range today {
		for key := range r.Keys() {
			taken[key] = r.service
		}
	}
	for _, r := range lost {
		if why := obstacle(snap, r, lost, today, taken); why != "" {
			warnings = append(warnings, fmt.Sprintf("the route %s%s does not return: %s; to get it back, deploy a compose file that has it", r.Host, r.Path, why))
		} else {
			routes = append(routes, r)
		}
	}
	return routes, warnings
}

// obstacle says why a lost route cannot return; "" if it can.
func obstacle(snap *api.Snapshot, r route, lost, today []route, taken map[api.RouteKey]string) string {
	for key := range r.Keys() {
		if service := taken[key]; service != "" {
			return "service " + service + " has " + key.String()
		}
	}
	if heir := r.heir(today); heir != nil && heir.Guarded() {
		return "it would bypass the protection of " + heir.Host + heir.Path
	}
	for _, inner := range lost { // r itself, and the paths that it would serve in place of their routes
		for _, secret := range []string{inner.Auth, inner.Certificate} {
			if secret != "" && inner.below(r) && snap.FileByName(api.ClassSecret, secret) == nil {
				return "the secret " + secret + " was removed"
			}
		}
	}
	return ""
}
