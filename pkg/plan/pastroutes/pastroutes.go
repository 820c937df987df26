// Package pastroutes decides which routes a stack has after a rollback to an earlier release. It is a planner.
package pastroutes

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// route is an HTTP route with the name of its service.
type route struct {
	api.HTTPRoute
	service string
}

func routesOf(specs ...api.ServiceSpec) (routes []route) {
	for i := range specs {
		for _, r := range specs[i].HTTP {
			routes = append(routes, route{r, specs[i].Name})
		}
	}
	return routes
}

// table has routes by their host name.
type table map[string][]route

func tableOf(lists ...[]route) table {
	t := make(table)
	for _, routes := range lists {
		for _, r := range routes {
			t[r.Host] = append(t[r.Host], r)
		}
	}
	return t
}

// same returns the route for the same requests, or nil.
func (r *route) same(among table) *route {
	routes := among[r.Host]
	if at := slices.IndexFunc(routes, func(o route) bool { return r.SameRequests(o.HTTPRoute) }); at >= 0 {
		return &routes[at]
	}
	return nil
}

// heir returns the route that gets the requests of r without it, or nil. Of two routes with one path, that is the
// route of the exact host name.
func (r *route) heir(among table) (best *route) {
	_, domain, _ := strings.Cut(r.Host, ".")
	for _, o := range slices.Concat(among[r.Host], among["*."+domain]) {
		if r.below(o) && (best == nil || len(o.Path) > len(best.Path)) {
			best = &o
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
type Releases = iter.Seq[[]api.ServiceSpec]

// Restore returns specs, the services of the target, with their routes after the rollback. They also keep the other
// parts of today's specs that api.ServiceSpec.BackTo keeps.
//
// No route takes its form from the target, which may lack a password that came later. Today's routes stay, and
// a route that the stack has lost since returns in its last form. The target only says which service gets a route.
func Restore(snap *api.Snapshot, stack string, since Releases, specs []api.ServiceSpec) (restored []api.ServiceSpec, warnings []string) {
	var own, all []route
	for _, svc := range find.Services(snap, "") {
		if all = append(all, routesOf(svc.Spec)...); svc.Stack == stack {
			own = append(own, routesOf(svc.Spec)...)
		}
	}
	wanted := routesOf(specs...)
	back, warnings := returnable(snap, lostRoutes(since, wanted, own), all)
	byService := assign(slices.Concat(own, back), tableOf(wanted), specs)
	for _, old := range specs {
		today := old
		if svc := snap.ServiceByName(old.Name); svc != nil {
			today = svc.Spec
		}
		today.HTTP = byService[old.Name]
		restored = append(restored, today.BackTo(&old))
	}
	return restored, warnings
}

// assign gives routes to the target's services, whose own routes are wanted.
func assign(routes []route, wanted table, specs []api.ServiceSpec) map[string][]api.HTTPRoute {
	stays := make(map[string]bool)
	for i := range specs {
		stays[specs[i].Name] = specs[i].NoRoutes() == ""
	}
	byService := make(map[string][]api.HTTPRoute)
	for _, r := range routes {
		was, heir := r.same(wanted), r.heir(wanted)
		switch {
		case r.Shares() && slices.ContainsFunc(wanted[r.Host], func(o route) bool { return o.service == r.service && r.SameRequests(o.HTTPRoute) }):
		case was != nil:
			r.service = was.service
		case stays[r.service]:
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
func lostRoutes(since Releases, wanted, today []route) (lost []route) {
	missing := without(wanted, today)
	if len(missing) == 0 {
		return nil
	}
	for specs := range since {
		had, sought := routesOf(specs...), tableOf(missing)
		found := tableOf(slices.DeleteFunc(slices.Clone(had), func(r route) bool { return r.same(sought) == nil }))
		for _, r := range without(had, slices.Concat(today, lost)) {
			if r.same(sought) != nil || (r.Guarded() && r.heir(found) != nil) {
				lost = append(lost, r)
			}
		}
		missing = without(missing, had)
		if len(missing) == 0 {
			break
		}
	}
	return lost
}

// without returns the routes for whose requests the others have no route.
func without(routes, others []route) []route {
	known := tableOf(others)
	return slices.DeleteFunc(slices.Clone(routes), func(r route) bool { return r.same(known) != nil })
}

// returnable returns the lost routes that fit among today's routes of the cluster, and warns about the others.
func returnable(snap *api.Snapshot, lost, today []route) (routes []route, warnings []string) {
	taken := make(map[api.RouteKey]string)
	for _, r := range today {
		for key := range r.Keys() {
			taken[key] = r.service
		}
	}
	present := tableOf(today)
	unprotected := slices.DeleteFunc(slices.Clone(lost), func(r route) bool { return r.removedSecret(snap) == "" })
	for _, r := range lost {
		if why := obstacle(snap, r, unprotected, present, taken); why != "" {
			warnings = append(warnings, fmt.Sprintf("the route %s%s does not return: %s; to get it back, deploy a compose file that has it", r.Host, r.Path, why))
		} else {
			routes = append(routes, r)
		}
	}
	return routes, warnings
}

// obstacle says why a lost route cannot return; "" if it can. unprotected has the lost routes that lack a secret.
func obstacle(snap *api.Snapshot, r route, unprotected []route, today table, taken map[api.RouteKey]string) string {
	for key := range r.Keys() {
		if service := taken[key]; service != "" {
			return "service " + service + " has " + key.String()
		}
	}
	if heir := r.heir(today); heir != nil && heir.Guarded() {
		return "it would bypass the protection of " + heir.Host + heir.Path
	}
	for _, inner := range unprotected { // r itself, and the paths that it would serve in place of their routes
		if inner.below(r) {
			return "the secret " + inner.removedSecret(snap) + " was removed"
		}
	}
	return ""
}

// removedSecret returns the name of a secret that the route needs and the cluster lacks, or "".
func (r *route) removedSecret(snap *api.Snapshot) string {
	for _, secret := range []string{r.Auth, r.Certificate} {
		if secret != "" && snap.FileByName(api.ClassSecret, secret) == nil {
			return secret
		}
	}
	return ""
}
