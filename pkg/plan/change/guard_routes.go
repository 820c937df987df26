package change

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
)

// serviceRoute is a route with its service.
type serviceRoute struct {
	*api.HTTPRoute
	of *api.Service
}

func (r serviceRoute) String() string { return r.Host + r.Path }

// checkRouteGuards follows the requests of each route that the plan changes or removes to the route that gets them then.
// It also follows those of each new route back.
func (p *Plan) checkRouteGuards(replaced, changed []succession) {
	before := sync.OnceValue(func() routeTable { return routesOf(p.in.Snapshot) })
	after := sync.OnceValue(func() routeTable { return routesOf(p.after) })
	for _, s := range replaced {
		for _, old := range routesOnlyIn(s.old, s.next) {
			p.checkHeirs(old, after())
		}
	}
	for _, s := range changed {
		gone := routesOnlyIn(s.old, s.next)
		for _, next := range routesOnlyIn(s.next, s.old) {
			p.checkNewRoute(next, s.old, gone, before(), after())
		}
	}
}

// routesOnlyIn returns the routes of a service that another one does not have in the same form. Both may be nil.
func routesOnlyIn(svc, other *api.Service) (routes []serviceRoute) {
	if svc == nil || (other != nil && !Routes(&svc.Spec, &other.Spec)) {
		return nil
	}
	for i := range svc.Spec.HTTP {
		r := &svc.Spec.HTTP[i]
		isSame := func(o api.HTTPRoute) bool { return o.Host == r.Host && reflect.DeepEqual(&o, r) }
		if other == nil || !slices.ContainsFunc(other.Spec.HTTP, isSame) {
			routes = append(routes, serviceRoute{r, svc})
		}
	}
	return routes
}

// checkHeirs compares a route with those that get its requests after the plan. Another service's route for further
// paths needs no limits that were meant for this service.
func (p *Plan) checkHeirs(old serviceRoute, after routeTable) {
	for _, next := range after.serving(old) {
		lapses := p.routeLapses(accessGuards, old, next)
		if next.of.ID == old.of.ID || next.String() == old.String() {
			lapses = append(lapses, p.routeLapses(requestGuards, old, next)...)
		}
		if next.String() == old.String() && !p.isRollback() {
			lapses = append(lapses, p.routeLapses(backendGuards, old, next)...)
		}
		for _, l := range lapses {
			p.Lapse(l)
		}
	}
}

// checkNewRoute compares a route with those that had its requests. A route that serves another service's paths
// exposes nothing of that service. If no route had the requests, a route in gone may have got another host name.
// was is the service before the plan, or nil.
func (p *Plan) checkNewRoute(next serviceRoute, was *api.Service, gone []serviceRoute, before, after routeTable) {
	var lapses []Lapse
	earlier := before.serving(next)
	for _, old := range earlier {
		if old.of == was && old.String() != next.String() && old.Closed() == "" {
			lapses = append(lapses, p.routeLapses(accessGuards, old, next)...)
		}
	}
	for _, old := range gone {
		getsItsPaths := slices.Contains(longestPrefixes(after[next.Host], old.Path), next)
		isRenamed := getsItsPaths && old.Port == next.Port && !slices.Contains(next.of.Spec.Hosts(), old.Host)
		if isRenamed && !slices.ContainsFunc(earlier, func(r serviceRoute) bool { return r.of == was }) {
			lapses = append(lapses, p.routeLapses(accessGuards, old, next)...)
		}
	}
	if len(lapses) == 0 && !slices.ContainsFunc(earlier, func(r serviceRoute) bool { return r.of == was }) {
		lapses = append(lapses, p.furtherNameLapses(next, was)...)
	}
	for _, l := range lapses {
		p.Lapse(l)
	}
}

// furtherNameLapses compares a route at a further host name with the routes that the service had for the same paths and
// port. If one of them was open, nothing new is exposed. was is the service before the plan, or nil.
func (p *Plan) furtherNameLapses(next serviceRoute, was *api.Service) (lapses []Lapse) {
	byHost := routeTable{}
	for _, r := range routesOnlyIn(was, nil) {
		if r.Port == next.Port && r.Closed() == "" {
			byHost[r.Host] = append(byHost[r.Host], r)
		}
	}
	for _, host := range api.SortedKeys(byHost) {
		for _, old := range longestPrefixes(byHost[host], next.Path) {
			found := p.routeLapses(accessGuards, old, next)
			if len(found) == 0 {
				return nil
			}
			lapses = append(lapses, found...)
		}
	}
	for i := range lapses {
		lapses[i].Do = "Give the new route the same protection, or redirect its host name to the old one"
	}
	return lapses
}

// checkBypassedRoutes finds the new ports that lead strangers to the tasks behind a guarded route, past the front door.
// A file for production often puts such a route in the place of a port.
func (p *Plan) checkBypassedRoutes(s succession) {
	if s.old == nil || !s.old.Spec.HasGuardedRoute() || s.next.Spec.Task.NetworkMode == api.NetworkHost {
		return
	}
	for _, port := range s.next.Spec.Ports {
		answersStrangers := port.Protocol == api.TCP && port.Allow == "" && port.Exposure() == api.ExposedToAll
		if !answersStrangers || len(s.old.Spec.PortsLike(port)) > 0 {
			continue
		}
		for _, old := range routesOnlyIn(s.old, nil) {
			if old.Closed() != "" || api.WebPort(old.Port, p.exposedPort(s.old)) != port.Target {
				continue
			}
			open := serviceRoute{&api.HTTPRoute{Host: old.Host, Path: old.Path}, s.next}
			for _, l := range p.routeLapses(accessGuards, old, open) {
				l.Why += ": the new " + namePorts(s.next, []api.Port{port}) + " leads to its tasks, past the front door"
				l.Do = "Is a compose file missing, or one too many? Remove the port, publish it at 127.0.0.1, or name its clients in x-orch.allow"
				p.Lapse(l)
			}
		}
	}
}

// exposedPort returns the lowest port that the containers of a stored service expose; 0 if none is known.
func (p *Plan) exposedPort(svc *api.Service) uint16 {
	for _, t := range p.storedTasks()[svc.ID] {
		if t.SpecVersion == svc.SpecVersion && t.Status.ExposedPort != 0 {
			return t.Status.ExposedPort
		}
	}
	return 0
}

// routeLapses returns the guards that requests lose if they go to next instead of old.
func (p *Plan) routeLapses(guards []guard[*api.HTTPRoute], old, next serviceRoute) (lapses []Lapse) {
	if next.Closed() != "" {
		return nil
	}
	for _, g := range lost(guards, []*api.HTTPRoute{old.HTTPRoute}, next.HTTPRoute) {
		l := g.lapse(next.of, old.String(), p.howToKeepGuards())
		l.Name = old.Host
		if old.String() != next.String() {
			l.Why += ": the route " + next.String() + " of service " + next.of.Spec.Name + " gets requests that it had"
		}
		lapses = append(lapses, l)
	}
	return lapses
}

// routeTable has the routes of a cluster by host name or wildcard.
type routeTable map[string][]serviceRoute

func routesOf(snap *api.Snapshot) routeTable {
	table := routeTable{}
	for _, svc := range api.Sorted(snap.Services) {
		for i := range svc.Spec.HTTP {
			r := &svc.Spec.HTTP[i]
			table[r.Host] = append(table[r.Host], serviceRoute{r, svc})
		}
	}
	return table
}

// serving returns the routes that get the requests of a route of another state. There are several only if rules from
// labels share a path, and none of them is the route's own.
func (t routeTable) serving(r serviceRoute) []serviceRoute {
	candidates := longestPrefixes(t[r.Host], r.Path)
	if _, domain, _ := strings.Cut(r.Host, "."); len(candidates) == 0 {
		candidates = longestPrefixes(t["*."+domain], r.Path)
	}
	sameRule := func(o serviceRoute) bool { return o.RuleName() == r.RuleName() && sameCondition(o, r) }
	sameRequests := func(o serviceRoute) bool { return sameCondition(o, r) }
	sameName := func(o serviceRoute) bool { return o.RuleName() == r.RuleName() }
	for _, isOwn := range []func(serviceRoute) bool{sameRule, sameName, sameRequests} {
		if at := slices.IndexFunc(candidates, isOwn); at >= 0 && candidates[at].Path == r.Path {
			return candidates[at : at+1]
		}
	}
	return candidates
}

func sameCondition(a, b serviceRoute) bool {
	condition := func(r serviceRoute) (c api.Condition) {
		if r.Rule != nil {
			c = r.Rule.When
		}
		return c
	}
	return reflect.DeepEqual(condition(a), condition(b))
}

// longestPrefixes returns the routes with the longest path that contains a path.
func longestPrefixes(routes []serviceRoute, path string) (best []serviceRoute) {
	for _, r := range routes {
		switch {
		case !strings.HasPrefix(path+"/", r.Path+"/"):
		case len(best) == 0 || len(r.Path) > len(best[0].Path):
			best = []serviceRoute{r}
		case r.Path == best[0].Path:
			best = append(best, r)
		}
	}
	return best
}
