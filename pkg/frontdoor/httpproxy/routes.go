package httpproxy

import (
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/addrset"
)

// table says what to do with requests. It never changes: Apply replaces it.
type table struct {
	hosts     map[string][]*route       // by host name, the longest path first
	wildcards map[string][]*route       // by what follows the *, such as .example.com
	redirects map[string]*api.DoorRoute // by the names in HTTPRoute.Redirect
	ruled     map[string]bool           // the keys of hosts and wildcards that have a route with a rule

	thumbprint string
	lists      lists
	trusted    sources
	blocked    addrset.Set // for the clients behind trusted proxies
	drained    []netip.Addr
}

type route struct {
	*api.DoorRoute
	path    string    // without a slash at the end
	when    condition // of its rule
	via     sources
	handler http.Handler
}

// newTable takes all but the changed services' routes from the old table, with their handlers and pools.
func (d *Door) newTable(plan *api.DoorPlan, old *table, changed map[string][]api.DoorRoute) *table {
	t := &table{hosts: old.hosts, wildcards: old.wildcards, redirects: old.redirects, ruled: old.ruled, thumbprint: plan.Thumbprint, drained: plan.Drained}
	t.lists, t.trusted, t.blocked = old.lists, old.trusted, old.blocked
	if len(changed) == 0 {
		return t
	}
	t.hosts, t.wildcards, t.redirects = make(map[string][]*route, len(plan.Routes)), map[string][]*route{}, map[string]*api.DoorRoute{}
	t.ruled = map[string]bool{}
	for i := range plan.Routes {
		r := &plan.Routes[i]
		known, name := t.of(r.Host)
		before, _ := old.of(r.Host)
		_, mayDiffer := changed[r.Service]
		at := slices.IndexFunc(before[name], func(o *route) bool {
			return o.Service == r.Service && o.Path == r.Path && o.RuleName() == r.RuleName() && (!mayDiffer || reflect.DeepEqual(o.DoorRoute, r))
		})
		var next *route
		if at >= 0 {
			next = before[name][at]
		} else {
			own := *r // the route may outlive the plan, and must not keep all of it in memory
			next = &route{
				DoorRoute: &own, path: strings.TrimSuffix(r.Path, "/"), when: conditionOf(&own), via: sourcesOf(r.Via),
				handler: d.wrap(&own, newForwarder(d, &own, d.pools[poolOf(r)])),
			}
		}
		known[name] = append(known[name], next)
		if r.Rule != nil {
			t.ruled[name] = true
		}
		for _, from := range r.Redirect {
			t.redirects[from] = next.DoorRoute
		}
	}
	for _, routes := range t.hosts {
		sortRoutes(routes)
	}
	for _, routes := range t.wildcards {
		sortRoutes(routes)
	}
	return t
}

func sortRoutes(routes []*route) {
	if len(routes) > 1 {
		slices.SortStableFunc(routes, func(a, b *route) int { return len(b.path) - len(a.path) })
	}
}

// of returns the map that has the routes of a host name or wildcard, and its key there.
func (t *table) of(host string) (map[string][]*route, string) {
	if parent, ok := strings.CutPrefix(host, "*"); ok {
		return t.wildcards, parent
	}
	return t.hosts, host
}

// find returns the route for a request, or nil. An ambiguous path might reach another route's part of a
// service, for instance one that needs no password.
func (t *table) find(host, escapedPath string) (found *route, ambiguous bool) {
	exact, wild := t.hosts[host], t.wildcards[host[max(0, strings.IndexByte(host, '.')):]]
	for _, all := range [][]*route{exact, wild} {
		if len(all) == 1 && all[0].path == "" {
			return all[0], false
		} else if len(all) > 0 {
			break
		}
	}
	if len(exact)+len(wild) == 0 {
		return nil, false
	}
	longest := func(path string, within func(path, prefix string) bool) *route {
		for _, all := range [][]*route{exact, wild} {
			for _, r := range all {
				if within(path, r.path) {
					return r
				}
			}
		}
		return nil
	}
	strict, lenient, dots := readings(escapedPath)
	found = longest(strict, within)
	if dots || found != longest(lenient, within) {
		return found, true
	}
	return found, found != nil && found.bypasses(longest(lenient, withinAnyCase))
}

// bypasses reports whether a request on this route would reach the other route's service without its
// guard or rate. Only then is a path that differs in case ambiguous: most servers treat it as another path.
func (r *route) bypasses(other *route) bool {
	return other != nil && other != r && (other.Service == r.Service && (other.Guarded() || other.Rate.Count > 0) || other.Closed() != "")
}

// hostName returns the name in a Host header, without the port.
func hostName(host string) string {
	if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') {
		host = host[:colon]
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// certified reports whether the cluster orders certificates for a name. Services with plain routes alone may
// order their own.
func (t *table) certified(host string) bool {
	routes := t.hosts[host]
	return len(routes) == 0 || slices.ContainsFunc(routes, func(r *route) bool { return !r.Plain })
}
