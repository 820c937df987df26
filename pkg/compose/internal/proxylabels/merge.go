package proxylabels

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// candidate is an alternative of a router or a site, before all become routes. Its Rule is never nil.
type candidate struct {
	Route
	match   match
	owner   string // the service that has the label
	to      string // requests are redirected to this host name; empty: they go to the service
	forNow  bool   // the other proxy's redirect is a temporary one
	plain   bool   // for http:// alone; another one is for https://
	tls     bool   // the labels ask for TLS
	either  bool   // for http://, and for https:// if the proxy's own settings say so
	private bool   // on no public entrypoint
	login   bool   // it had a guard before it was closed
	quiet   bool   // closed, but it is no news: the other proxy does not serve the requests either
}

type candidates []candidate

// at returns the candidate for a match, with a rule of its own.
func (c candidate) at(m match) candidate {
	rule := *c.Rule
	c.match, c.Host, c.Path, c.Rule = m, m.host, m.path, &rule
	return c
}

// closed returns a copy of the candidate that refuses all its requests.
func (c candidate) closed(why string) candidate {
	c.to = ""
	c.HTTPRoute = api.HTTPRoute{Host: c.Host, Path: c.Path, Plain: c.Plain,
		Rule: &api.RouteRule{Name: c.Rule.Name, Priority: c.Rule.Priority, Closed: why}}
	return c
}

// requests names the candidate's requests for users.
func (c *candidate) requests() string {
	switch {
	case c.Host == "":
		return "the router " + c.Rule.Name
	case c.whole():
		return c.Host + c.Path
	}
	return "a part of " + c.Host + c.Path
}

func (c *candidate) serves() bool { return c.Closed() == "" && c.to == "" && c.Host != "" }

func (all candidates) has(fits func(*candidate) bool) bool {
	for i := range all {
		if fits(&all[i]) {
			return true
		}
	}
	return false
}

// routes returns the routes of the services that take them from labels.
func (all candidates) routes(r *reader) []Route {
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.Priority(), a.Priority()))
	})
	kept := all.withShadows().needed(r).owned(r).merged(r)
	ruled := map[string]bool{}
	for i := range kept {
		c := &kept[i]
		if c.either && !c.Guarded() && all.has(func(o *candidate) bool { return o.tls && !o.private && o.Guarded() && overlap(o.Host, c.Host) }) {
			c.plain = true
		}
		ruled[c.Host] = ruled[c.Host] || c.needsRule() || c.Path != "" && all.has(func(o *candidate) bool { return o.Guarded() && !o.private && !o.plain && o.Host == c.Host })
	}
	var routes []Route
	claimed := map[api.RouteKey]string{} // the service
	for i, c := range kept {
		key := api.RouteKey{Host: c.Host, Path: c.Path}
		c.Rule.When, c.Rule.Yields = api.Condition{Of: c.match.tests}, c.plain
		c.Rule.Shared = c.Closed() == "" && (claimed[key] == c.Service || !c.match.simple() && !c.whole())
		if !c.Shares() {
			claimed[key] = c.Service
		}
		if n := kept[:i].count(&c); n > 0 {
			c.Rule.Name += fmt.Sprintf("-%d", n+1)
		}
		if !ruled[c.Host] && !c.Shares() {
			c.Rule = nil
		}
		routes = append(routes, c.Route)
		if c.Closed() != "" && !c.quiet {
			r.closes(c.owner, c.Label, c.requests(), c.Closed())
		}
	}
	for _, c := range all {
		if c.to != "" && r.routed(c.Service) {
			redirect(routes, c, r.Result)
		}
	}
	return routes
}

// count returns the number of candidates of a label with the same service, host name and path.
func (all candidates) count(c *candidate) (n int) {
	for i := range all {
		if o := &all[i]; o.Service == c.Service && o.Host == c.Host && o.Path == c.Path && o.Label == c.Label {
			n++
		}
	}
	return n
}

// whole reports whether the candidate has all requests below its path, or all names of its wildcard.
func (c *candidate) whole() bool {
	return !slices.ContainsFunc(c.match.tests, func(t api.Condition) bool {
		return t.Part != api.PartHost && (t.Part != api.PartPath || t.Op == api.WhenEqual || c.Path == "")
	})
}

// needsRule reports whether the route would be more open without its rule.
func (c *candidate) needsRule() bool {
	implied := (&api.HTTPRoute{Host: c.Host, Path: c.Path}).Priority()
	switch {
	case !c.match.simple() || c.Closed() != "" || len(c.Rule.Redirects) > 0 || strings.ContainsAny(c.Path, ":@!$&'()+,;=[]"):
		return true
	case c.Guarded():
		return c.Path != "" || c.plain || c.Priority() != implied
	}
	return c.Priority() < implied || c.plain && c.Path != ""
}

func overlap(a, b string) bool { return covers(a, b) || covers(b, a) }

// withShadows adds closed candidates for guarded rules that have more host names than a route can have.
// They apply to the host names of all other labels.
func (all candidates) withShadows() candidates {
	more := slices.Clone(all)
	for _, c := range all {
		if c.Host != "" && c.Host[0] != '*' || !c.Guarded() {
			continue
		}
		done := map[string]bool{}
		for _, o := range all {
			if !o.serves() || done[o.Host] || covers(c.Host, o.Host) || o.Priority() > c.Priority() || !c.match.mayHave(o.Host) {
				continue
			}
			done[o.Host] = true
			m := c.match
			m.host = o.Host
			shadow := c.at(m).closed("the router " + c.Rule.Name + " of " + c.owner + " restricts access, and has more host names than a route can have; " +
				"give that router a Host, and deploy both stacks again")
			shadow.Plain = o.Plain
			more = append(more, shadow)
		}
	}
	return more
}

// needed drops the closed candidates that cannot be routes, or would take requests from a router that the
// other proxy prefers.
func (all candidates) needed(r *reader) (kept candidates) {
	for _, c := range all {
		public := func(o *candidate) bool { return !o.private && !o.plain && o.to == "" }
		same := func(o *candidate) bool { return public(o) && c.match.within(o.match) }
		switch {
		case c.Closed() == "":
		case c.Host == "" || c.private && !all.shadows(&c):
			if !c.private || !all.has(same) {
				r.closes(c.owner, c.Label, c.requests(), c.Closed())
			}
			continue
		case c.private && all.has(func(o *candidate) bool { return same(o) && (o.Guarded() && !c.login || o.match.within(c.match)) }),
			c.quiet && all.has(func(o *candidate) bool { return o.serves() && c.match.within(o.match) }),
			c.quiet && !c.login && !all.has(func(o *candidate) bool { return o.serves() && o.Host != c.Host && covers(o.Host, c.Host) }),
			c.plain && all.has(same) && !all.has(func(o *candidate) bool { return o.Host == c.Host && o.Plain && o.serves() }):
			continue
		}
		kept = append(kept, c)
	}
	return kept
}

// shadows reports whether a public route might serve what a private router keeps private.
func (all candidates) shadows(c *candidate) bool {
	return (len(c.match.tests) > 0 || c.login) && all.has(func(o *candidate) bool { return o.serves() && overlap(o.Host, c.Host) })
}

// owned returns the candidates for the services that take routes from labels. A guard of another service's
// labels is not in force, unless that service has a route: it then closes its part of our host names.
func (all candidates) owned(r *reader) (kept candidates) {
	for _, c := range all {
		service := r.services[c.Service]
		if r.routed(c.Service) && (c.Closed() == "" || !service.NoRoutes) {
			kept = append(kept, c)
			continue
		}
		if !c.Guarded() || slices.ContainsFunc(service.Routes, func(o api.HTTPRoute) bool {
			return o.Host == c.Host && strings.HasPrefix(c.Path+"/", o.Path+"/")
		}) {
			continue
		}
		if service.Stack != "" && all.has(func(o *candidate) bool { // the host name has moved here, with a guard
			return r.routed(o.Service) && o.Guarded() && o.match.within(c.match) && c.match.within(o.match)
		}) {
			continue
		}
		for _, o := range all {
			if o.serves() && r.routed(o.Service) && overlap(o.Host, c.Host) {
				c = c.closed(cmp.Or(c.Closed(), "the labels of "+c.owner+" restrict access, and are no route"))
				if c.Service = o.Service; !r.routed(c.owner) {
					c.owner, c.Label = o.owner, o.Label
				}
				kept = append(kept, c)
				break
			}
		}
	}
	return kept
}

// merged keeps the first of a service's candidates for the same requests. Proxies often have two: for http://
// and for https://.
func (all candidates) merged(r *reader) (kept candidates) {
	redirected := map[string]bool{}
	for _, c := range all {
		redirected[c.Host] = redirected[c.Host] || c.to != ""
	}
	for _, c := range all {
		first := slices.IndexFunc(kept, func(o candidate) bool {
			return o.Service == c.Service && o.match.within(c.match) && c.match.within(o.match) && (o.Closed() == "" || o.Priority() >= c.Priority() || c.plain)
		})
		switch {
		case c.to != "" || redirected[c.Host] && c.Path == "" && c.Closed() == "":
		case first < 0:
			kept = append(kept, c)
		case kept[first].Port != c.Port && kept[first].Closed() == "":
			r.warn(c.Service, c.Label, "ignored, because another label has the same host name and path with another port", writeRoute)
		}
	}
	return kept
}

// rank orders candidates for the same requests: the first one counts. A guarded one is first, and then one
// for https://.
func (c *candidate) rank() int {
	rank := 0
	if !c.Guarded() {
		rank += 4
	}
	if c.plain {
		rank += 2
	}
	if c.Closed() == "" {
		rank++
	}
	return rank
}

// redirect adds a redirect to the route that it leads to, if possible of the same service.
func redirect(routes []Route, c candidate, out *Result) {
	best := -1
	for i, r := range routes {
		if strings.EqualFold(r.Host, c.to) && (best < 0 || r.Service == c.Service && routes[best].Service != c.Service) {
			best = i
		}
	}
	if best < 0 {
		out.warn(c.Service, c.Label, "not redirected, because no route of the file has the host name "+c.to, "add it to redirect of a route in x-orch.http")
		return
	}
	if r := &routes[best]; !slices.Contains(r.Redirect, c.Host) {
		r.Redirect = append(r.Redirect, c.Host)
		if c.forNow {
			out.warn(c.Service, c.Label, "the temporary redirect of "+c.Host+" to "+c.to+" becomes a permanent one, which browsers remember",
				"mark it as permanent in the labels, or let the service redirect")
		}
	}
}
