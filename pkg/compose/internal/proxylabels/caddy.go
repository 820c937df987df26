package proxylabels

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// directive is a directive of a Caddyfile, as labels of caddy-docker-proxy have it: the value, and a block
// of more directives.
type directive struct {
	name  string
	label string
	value string
	block []*directive
}

// site is a block of a Caddyfile, caddy: HOST.
type site struct {
	service string
	*directive
}

var (
	siteLabel = regexp.MustCompile(`^caddy(_\d+)?(\.|$)`)
	// ordered is the number that gives directives their order, or makes equal names differ.
	ordered  = regexp.MustCompile(`^\d+_|_\d+$`)
	upstream = regexp.MustCompile(`^\{\{\s*upstreams(?:\s+(http|https|h2c))?(?:\s+(\d{1,5}))?\s*\}\}$`)
	redir    = regexp.MustCompile(`^(?:https?://|\{scheme\}://)?([^/{}\s]+)\{uri\}(?:\s+(\S+))?$`)
)

func readCaddy(services []Service, out *reader) candidates {
	var list []site
	same := map[string][]site{} // by address
	for _, s := range services {
		for _, one := range sites(s) {
			list = append(list, one)
			for _, address := range one.addresses() {
				same[address] = append(same[address], one)
			}
		}
	}
	var all candidates
	for _, one := range list {
		for _, address := range one.addresses() {
			all = append(all, one.routes(address, same[address], out)...)
		}
	}
	return all
}

// addresses returns the host names of a site. Those without TLS begin with http://.
func (s site) addresses() []string {
	if strings.HasPrefix(s.value, "(") { // a snippet
		return nil
	}
	all := strings.FieldsFunc(strings.ToLower(s.value), func(c rune) bool { return c == ',' || c == ' ' })
	for i, address := range all {
		all[i] = strings.TrimSuffix(strings.TrimPrefix(address, "https://"), ":443")
	}
	return all
}

// sites returns the labels of a service as a tree for each site.
func sites(s Service) []site {
	roots := map[string]*directive{}
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		if !siteLabel.MatchString(key) {
			continue
		}
		names := strings.Split(key, ".")
		at := roots[names[0]]
		if at == nil {
			at = &directive{name: names[0], label: names[0]}
			roots[names[0]] = at
		}
		for i, name := range names[1:] {
			at = at.child(name, strings.Join(names[:i+2], "."))
		}
		at.value = strings.TrimSpace(s.Labels[key])
	}
	var list []site
	for _, name := range slices.Sorted(maps.Keys(roots)) {
		list = append(list, site{s.Name, roots[name]})
	}
	return list
}

func (d *directive) child(name, label string) *directive {
	for _, c := range d.block {
		if c.label == label {
			return c
		}
	}
	if d.name != "header" && d.name != "basic_auth" && d.name != "basicauth" { // there the names are the user's
		name = ordered.ReplaceAllString(name, "")
	}
	c := &directive{name: name, label: label}
	d.block = append(d.block, c)
	return c
}

// closedFirst is the priority of the closed parts of a site. Caddy's order of directives decides otherwise
// than the length of paths, so they go before all routes.
const closedFirst = 1 << 40

// routes returns the candidates of one of a site's addresses. same are the sites with this address. They are
// one site for Caddy, so the settings of all apply.
func (s site) routes(address string, same []site, out *reader) candidates {
	b := &caddyBlock{site: s, out: out}
	b.read(s.block)
	for _, other := range same {
		if other.directive != s.directive {
			b.others(other.block)
		}
	}
	host, plain := strings.CutPrefix(address, "http://")
	base := candidate{Route: Route{Service: s.service, Label: s.label}, owner: s.service, plain: plain}
	at := func(route api.HTTPRoute, m match) candidate {
		base.HTTPRoute, m.host = route, host
		base.Plain, base.Rule = plain, &api.RouteRule{Name: s.label, Priority: (&api.HTTPRoute{Host: host, Path: m.path}).Priority()}
		return base.at(m)
	}
	var found candidates
	for _, p := range b.problems {
		c := at(api.HTTPRoute{}, p.match).closed(p.why)
		if c.Rule.Priority = closedFirst; strings.HasPrefix(host, "*") {
			c.Rule.Priority = 1 // a site with the name itself goes first
		}
		if strings.HasPrefix(p.label, s.label) && s.service == p.service {
			c.Label = p.label
		}
		if len(p.match.tests) == 0 {
			return candidates{c}
		}
		found = append(found, c)
	}
	if b.to != "" {
		if c := at(api.HTTPRoute{}, match{}); b.to != host {
			c.to, c.forNow = b.to, b.forNow
			found = append(found, c)
		}
		return found
	}
	for _, route := range b.found {
		found = append(found, at(b.shared(route.HTTPRoute), route.match))
	}
	return append(found, b.rest(at, host, same)...)
}

// rest closes the requests that are for none of the site's routes. Otherwise
// they might go to a wildcard, or to the route of a stack that was deployed before the site had a login.
func (b *caddyBlock) rest(at func(api.HTTPRoute, match) candidate, host string, same []site) (found candidates) {
	if !slices.ContainsFunc(b.found, func(r caddyRoute) bool { return r.Path == "" }) {
		c := at(api.HTTPRoute{}, match{}).closed("the site has no service for the other paths")
		c.Rule.Priority, c.quiet, c.login = c.Rule.Priority-1, true, b.all.Guarded()
		found = append(found, c)
	}
	for _, other := range same {
		service := b.out.services[other.service]
		for _, r := range service.Routes {
			if service.Stack != "" && r.Host == host && b.all.Guarded() && !r.Guarded() {
				m, _ := matchOf(r.Path + "*")
				found = append(found, at(api.HTTPRoute{}, m).closed(
					"the stack "+service.Stack+" serves it without the site's login; deploy that stack again, and then this one"))
			}
		}
	}
	return found
}

// caddyBlock collects what the directives of a site do.
type caddyBlock struct {
	site
	out      *reader
	all      api.HTTPRoute // what applies to all routes of the site
	users    []string      // of all.Auth
	found    []caddyRoute
	to       string // requests are redirected to this host name
	forNow   bool   // that redirect is a temporary one
	scope    match  // of the directives that are being read
	foreign  bool   // they are of another service
	problems []caddyProblem
}

// caddyRoute is a reverse_proxy, with its path and port.
type caddyRoute struct {
	api.HTTPRoute
	match match
}

// caddyProblem says why some requests can have no route.
type caddyProblem struct {
	match               match
	service, label, why string
}

// shared returns a route with what applies to all routes of the site.
func (b *caddyBlock) shared(r api.HTTPRoute) api.HTTPRoute {
	r.Auth, r.ForwardAuth, r.Compress, r.MaxBody, r.ResponseHeaders = b.all.Auth, b.all.ForwardAuth, b.all.Compress, b.all.MaxBody, b.all.ResponseHeaders
	return r
}

func (b *caddyBlock) refuse(d *directive, why string) {
	p := caddyProblem{match: b.scope, label: d.label, why: why}
	if !b.foreign {
		p.service = b.service
	}
	b.problems = append(b.problems, p)
}

// others reads the settings of another service for the same site, also those in a block for all paths.
func (b *caddyBlock) others(block []*directive) {
	b.foreign = true
	b.settings(block)
	for _, d := range block {
		if m, ok := matchOf(d.value); ok && len(m.tests) == 0 && (d.name == "handle" || d.name == "route") {
			b.settings(d.block)
		}
	}
}

func (b *caddyBlock) read(block []*directive) {
	for _, d := range block {
		switch d.name {
		case "reverse_proxy":
			b.reverseProxy(d, match{}, false)
		case "handle", "handle_path", "route":
			b.handle(d)
		}
	}
	b.settings(block)
}

// settings reads the directives that are no routes.
func (b *caddyBlock) settings(block []*directive) {
	for _, d := range block {
		if !slices.Contains([]string{"reverse_proxy", "handle", "handle_path", "route"}, d.name) {
			b.setting(d)
		}
	}
}

// handle reads a block for a part of the paths.
func (b *caddyBlock) handle(d *directive) {
	m, ok := matchOf(d.value)
	if !ok {
		b.refuse(d, "its matcher is unknown")
		return
	}
	path := m.path
	b.scope = m
	defer func() { b.scope = match{} }()
	if path != "" && len(d.block) == 0 {
		b.refuse(d, "it leads to no service")
	}
	strip := d.name == "handle_path"
	for _, inner := range d.block {
		if prefix, found := strings.CutPrefix(inner.value, "strip_prefix "); inner.name == "uri" && found && strings.TrimSpace(prefix) == path {
			strip = true
		}
	}
	for _, inner := range d.block {
		switch {
		case inner.name == "reverse_proxy":
			b.reverseProxy(inner, m, strip && path != "")
		case inner.name == "uri" && strip && d.name != "handle_path" && strings.HasPrefix(inner.value, "strip_prefix "):
		case path == "":
			b.setting(inner)
		default:
			b.refuse(inner, "the directive "+inner.name+" applies to a part of the paths")
		}
	}
}

// matchOf returns the requests of a matcher such as /api/*. Caddy ignores the case of paths.
func matchOf(matcher string) (match, bool) {
	prefix, all := strings.CutSuffix(matcher, "*")
	path := strings.TrimRight(prefix, "/")
	if path == "" {
		return match{}, all || matcher == ""
	}
	m := only(anyCasePrefix(prefix))
	m.path = path
	return m, all && api.ValidateRoutePath(path) == nil
}

func (b *caddyBlock) reverseProxy(d *directive, requests match, strip bool) {
	target := d.value
	if matcher, rest, found := strings.Cut(target, " "); found && !strings.HasPrefix(target, "{{") {
		inner, ok := matchOf(matcher)
		if !ok || requests.path != "" && inner.path != "" {
			b.refuse(d, "its matcher is unknown")
			return
		}
		requests, _ = requests.and(inner)
		target = strings.TrimSpace(rest)
	}
	m := upstream.FindStringSubmatch(target)
	if m == nil {
		b.refuse(d, "it does not lead to {{upstreams PORT}}")
		return
	}
	route := api.HTTPRoute{Path: requests.path, Strip: strip, Port: portOf(m[2])}
	if m[1] != "http" {
		route.Protocol = api.HTTPProtocol(m[1])
	}
	for _, option := range d.block {
		switch {
		case option.name == "transport" || strings.HasPrefix(option.name, "flush_interval"):
			for _, o := range option.block {
				if strings.HasPrefix(o.name, "tls") {
					route.Protocol = api.ProtocolHTTPS
				}
			}
		case option.name == "lb_policy" && strings.HasPrefix(option.value, "cookie"):
			route.Sticky = true
		default:
			b.out.warn(b.service, option.label, "ignored", "")
		}
	}
	b.found = append(b.found, caddyRoute{route, requests})
}

// setting reads a directive for the whole site.
func (b *caddyBlock) setting(d *directive) {
	switch d.name {
	case "tls": // the cluster gets certificates
		if strings.HasPrefix(d.value, "/") {
			b.out.warn(b.service, d.label, "ignored, because the files are in Caddy's container", "name a secret with certificate in x-orch.http")
		}
		for _, option := range d.block {
			if option.name == "client_auth" {
				b.refuse(d, "clients need certificates")
			}
		}
	case "log": // every request is logged
	case "encode":
		b.all.Compress = true
	case "basic_auth", "basicauth":
		b.basicAuth(d)
	case "forward_auth":
		b.forwardAuth(d)
	case "redir":
		m := redir.FindStringSubmatch(d.value)
		if m == nil {
			b.refuse(d, "it redirects to more than another host name")
			return
		}
		b.to, b.forNow = strings.ToLower(m[1]), !slices.Contains([]string{"permanent", "301", "308"}, m[2])
	case "header":
		b.header(d)
	case "request_body":
		for _, option := range d.block {
			size, ok := sizeOf(option.value)
			if !ok || option.name != "max_size" {
				b.refuse(option, "it is not a size such as 50MB")
			}
			if b.all.MaxBody == 0 || size < b.all.MaxBody {
				b.all.MaxBody = size
			}
		}
	default:
		b.refuse(d, "the directive "+d.name+" is unknown and may restrict access")
	}
}
