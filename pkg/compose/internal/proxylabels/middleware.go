package proxylabels

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// middlewares collects what the middlewares of a router do.
type middlewares struct {
	*traefik
	route     *api.HTTPRoute
	toHTTPS   bool // redirects http:// to https://
	strip     []string
	redirects []*hostRedirect
	problem   string // why there can be no route
	depth     int
	altered   string // a middleware so far that changes requests
}

// addAll adds the middlewares that a label of an element lists.
func (m *middlewares) addAll(by *element, names field) {
	for _, name := range list(names.value) {
		m.add(by, name)
	}
}

func (m *middlewares) add(by *element, full string) {
	name, provider, _ := strings.Cut(full, "@")
	e := m.middlewares.find(name, by.owner)
	if e == nil || provider != "" && provider != "docker" && provider != "swarm" {
		m.refuse("no label defines the middleware %s, which may restrict access", full)
		return
	}
	m.used[e] = true
	if e.owner != by.owner && slices.ContainsFunc(m.middlewares[name], e.differs) {
		m.refuse("several services define the middleware %s in different ways", name)
		return
	}
	kinds := map[string]map[string]field{}
	for key, f := range e.fields {
		kind, option, _ := strings.Cut(key, ".")
		if kinds[kind] == nil {
			kinds[kind] = map[string]field{}
		}
		kinds[kind][option] = f
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		m.apply1(e, kind, kinds[kind])
	}
}

func (e *element) differs(other *element) bool {
	return !maps.EqualFunc(e.fields, other.fields, func(a, b field) bool { return a.value == b.value })
}

// refuse keeps the first reason against a route.
func (m *middlewares) refuse(format string, args ...any) {
	m.problem = cmp.Or(m.problem, fmt.Sprintf(format, args...))
}

// harmless lists middlewares that only protect a service from load, or change how errors look.
var harmless = []string{"buffering", "circuitbreaker", "contenttype", "errors", "inflightreq", "retry"}

func (m *middlewares) apply1(e *element, kind string, options map[string]field) {
	switch kind {
	case "redirectscheme":
		m.toHTTPS = m.toHTTPS || strings.EqualFold(options["scheme"].value, "https")
	case "redirectregex":
		r, err := newHostRedirect(options)
		if err != nil {
			m.refuse("the middleware %s has an unknown regular expression", e.name)
			return
		}
		m.redirects = append(m.redirects, r)
	case "stripprefix":
		m.altered = e.name
		m.strip = append(m.strip, list(options["prefixes"].value)...)
	case "ipallowlist", "ipwhitelist":
		m.allowList(e, options)
	case "ratelimit":
		m.rateLimit(e, options)
	case "basicauth":
		m.basicAuth(e, options)
	case "forwardauth":
		m.forwardAuth(e, options)
	case "headers":
		m.headers(e, options)
	case "compress":
		m.route.Compress = options[""].value != "false"
	case "chain":
		if m.depth++; m.depth > 100 {
			m.refuse("the middleware %s contains itself", e.name)
			return
		}
		m.onlyKnown(e, options, "middlewares")
		m.addAll(e, options["middlewares"])
	default:
		if !slices.Contains(harmless, kind) {
			m.refuse("the middleware %s is of the unknown kind %.30q, which may restrict access", e.name, kind)
			return
		}
		for _, name := range slices.Sorted(maps.Keys(options)) {
			if size, err := strconv.ParseInt(options[name].value, 10, 64); kind == "buffering" && name == "maxrequestbodybytes" && err == nil && size >= 0 {
				if m.route.MaxBody == 0 || size > 0 && size < m.route.MaxBody {
					m.route.MaxBody = size
				}
				continue
			}
			m.out.warn(e.owner, options[name].label, "ignored", "")
		}
	}
}

// rateLimit sets the route's rate, with Traefik's defaults. Of several, the slowest counts. A limit that counts by
// anything but the client's address is ignored.
func (m *middlewares) rateLimit(e *element, options map[string]field) {
	count, countErr := strconv.Atoi(cmp.Or(options["average"].value, "0"))
	burst, burstErr := strconv.Atoi(cmp.Or(options["burst"].value, "1"))
	period := cmp.Or(options["period"].value, "1s")
	if _, err := strconv.Atoi(period); err == nil {
		period += "s"
	}
	rate := api.Rate{Count: count, Burst: max(burst, 1)}
	rate.Per, _ = time.ParseDuration(period) // 0 is invalid
	names := slices.Sorted(maps.Keys(options))
	switch {
	case count == 0 && countErr == nil: // no limit
	case burstErr != nil || !rate.Valid() || slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "sourcecriterion") }):
		m.out.warn(e.owner, options[names[0]].label, "ignored", "orch limits each client address, by a valid average, period and burst")
	case m.route.Rate == api.Rate{} || rate.Interval() > m.route.Rate.Interval():
		m.route.Rate = rate
	}
}

// onlyKnown refuses options beside the known ones.
func (m *middlewares) onlyKnown(e *element, options map[string]field, known ...string) {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains(known, name) {
			m.refuse("the middleware %s has the option %s, which may restrict access", e.name, name)
		}
	}
}

// allowList narrows the route's addresses: a client must be in the lists of all middlewares.
func (m *middlewares) allowList(e *element, options map[string]field) {
	for name := range options {
		if strings.HasPrefix(name, "ipstrategy") {
			m.refuse("the middleware %s takes the client's address from a header; name the proxies with `orch cluster update --trusted-proxies`, and remove ipStrategy", e.name)
		}
	}
	m.onlyKnown(e, options, "sourcerange", "rejectstatuscode")
	var allowed []netip.Prefix
	for _, text := range list(options["sourcerange"].value) {
		clients, err := api.ParseClients(text)
		if err != nil {
			m.refuse("in the middleware %s, %v", e.name, err)
		}
		if m.route.Allow == nil {
			allowed = append(allowed, clients)
		}
		for _, before := range m.route.Allow {
			if before.Overlaps(clients) { // then one has all of the other
				allowed = append(allowed, slices.MaxFunc([]netip.Prefix{before, clients}, func(a, b netip.Prefix) int { return a.Bits() - b.Bits() }))
			}
		}
	}
	if m.route.Allow = allowed; allowed == nil {
		m.refuse("the middleware %s allows no address", e.name)
	}
}

// checkHeaders refuses options that make the proxy set headers which the front door does not set. The service
// trusts such headers, and clients could send their own.
func (m *middlewares) checkHeaders(e *element, options map[string]field) {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		unknown := name == "headerfield" || name != "authresponseheaders" && strings.HasPrefix(name, "authresponseheaders")
		if unknown && options[name].value != "" {
			m.refuse("the middleware %s gives the service headers about the user by the unknown option %s", e.name, name)
		}
	}
}

func (m *middlewares) basicAuth(e *element, options map[string]field) {
	users := list(options["users"].value)
	if len(users) == 0 {
		m.refuse("the middleware %s has no users in its labels", e.name)
		return
	}
	name := e.name
	if len(m.middlewares[name]) > 1 { // with different users, perhaps
		name = strings.ReplaceAll(e.owner, "/", "-") + "-" + name
	}
	if m.route.Auth != "" && m.route.Auth != name {
		m.refuse("two of its middlewares ask for a password")
		return
	}
	m.route.Auth = name
	m.out.Users[name] = users
	if strings.EqualFold(options["removeheader"].value, "true") {
		setHeader(&m.route.RequestHeaders, "Authorization", "")
	}
	m.checkHeaders(e, options)
	m.ignore(e, options, "users", "realm", "removeheader")
}

func (m *middlewares) forwardAuth(e *element, options map[string]field) {
	if m.route.ForwardAuth != nil {
		m.refuse("two of its middlewares ask a server about each request")
		return
	}
	m.route.ForwardAuth = &api.ForwardAuth{URL: m.address(e, options["address"].value), Headers: list(options["authresponseheaders"].value)}
	if err := m.route.ForwardAuth.Validate(); err != nil {
		m.refuse("the address of the middleware %s is not a URL", e.name)
	}
	if m.altered != "" {
		m.refuse("the middleware %s changes requests before %s decides on them; put %[2]s first", m.altered, e.name)
	}
	for _, name := range []string{"authrequestheaders", "forwardbody", "preserverequestmethod"} {
		if value := options[name].value; value != "" && value != "false" {
			m.refuse("the middleware %s has the option %s, which may restrict access", e.name, name)
		}
	}
	m.checkHeaders(e, options)
	m.ignore(e, options, "address", "authresponseheaders", "trustforwardheader")
}

// address returns the URL in a middleware. If it names a service of the middleware's stack, and that is another
// stack, the result has the service's full name: our stack may have a service with the same short name.
func (m *middlewares) address(e *element, given string) string {
	at, err := url.Parse(given)
	if err != nil {
		return given
	}
	server := m.out.services[m.out.services[e.owner].Stack+"/"+at.Hostname()]
	if server.FullName == "" {
		return given
	}
	at.Host = strings.Replace(at.Host, at.Hostname(), server.FullName, 1)
	return at.String()
}

// ignore warns about options beside the known ones.
func (m *middlewares) ignore(e *element, options map[string]field, known ...string) {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains(known, name) {
			m.out.warn(e.owner, options[name].label, "ignored", "")
		}
	}
}

// shortHeaders are options that set a header of answers to a fixed value.
var shortHeaders = map[string][2]string{
	"framedeny":          {"X-Frame-Options", "DENY"},
	"contenttypenosniff": {"X-Content-Type-Options", "nosniff"},
	"browserxssfilter":   {"X-XSS-Protection", "1; mode=block"},
}

// valueHeaders are options that have the value of a header of answers.
var valueHeaders = map[string]string{
	"customframeoptionsvalue": "X-Frame-Options",
	"contentsecuritypolicy":   "Content-Security-Policy",
	"referrerpolicy":          "Referrer-Policy",
	"permissionspolicy":       "Permissions-Policy",
}

func (m *middlewares) headers(e *element, options map[string]field) {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		f := options[name]
		kind, _, _ := strings.Cut(name, ".")
		header := f.label[strings.LastIndexByte(f.label, '.')+1:]
		switch {
		case kind == "customrequestheaders":
			setHeader(&m.route.RequestHeaders, header, f.value)
			if !strings.EqualFold(header, "X-Forwarded-Proto") {
				m.altered = e.name
			}
		case strings.HasPrefix(kind, "allowedhosts"):
			m.refuse("the middleware %s has the option %s, which may restrict access", e.name, name)
		case kind == "customresponseheaders":
			setHeader(&m.route.ResponseHeaders, header, f.value)
		case valueHeaders[name] != "":
			setHeader(&m.route.ResponseHeaders, valueHeaders[name], f.value)
		case shortHeaders[name][0] != "":
			if f.value == "true" {
				setHeader(&m.route.ResponseHeaders, shortHeaders[name][0], shortHeaders[name][1])
			}
		case name == "stsseconds" && f.value != "0":
			value := "max-age=" + f.value
			if options["stsincludesubdomains"].value == "true" {
				value += "; includeSubDomains"
			}
			if options["stspreload"].value == "true" {
				value += "; preload"
			}
			setHeader(&m.route.ResponseHeaders, "Strict-Transport-Security", value)
		case slices.Contains([]string{"stsseconds", "stsincludesubdomains", "stspreload", "forcestsheader", "sslredirect", "sslproxyheaders"}, kind):
		default:
			m.out.warn(e.owner, f.label, "ignored", "set the header with response_headers in x-orch.http")
		}
	}
}

// apply returns the candidates for one alternative of the rule.
func (m *middlewares) apply(base candidate) candidates {
	for _, r := range m.redirects {
		to, ok := r.of(base.Host)
		switch {
		case ok && to != "" && len(base.match.tests) == 0:
			base.to, base.forNow = to, !r.Permanent
			return candidates{base}
		case r.mayApply(base.Host):
			base.Rule.Redirects = append(base.Rule.Redirects, r.URLRedirect)
		}
	}
	all := candidates{base}
	for _, given := range m.strip {
		switch prefix := strings.TrimRight(given, "/"); {
		case prefix == "":
		case prefix == base.Path:
			all[0].Strip = true
		case strings.HasPrefix(prefix, base.Path):
			below, _ := base.match.and(pathMatcher(api.WhenPrefix, given))
			part := base.at(below)
			part.Strip = part.Path == prefix
			all = append(all, part)
		case strings.HasPrefix(base.Path, prefix):
			return candidates{base.closed("it strips only a part of the path " + base.Path)}
		}
	}
	return all
}

// Middleware returns the name of the middleware of Traefik that a label defines, or "".
func Middleware(label string) string {
	parts := strings.SplitN(label, ".", 5)
	if len(parts) < 5 || !strings.EqualFold(strings.Join(parts[:3], "."), "traefik.http.middlewares") {
		return ""
	}
	return parts[3]
}

// Uses reports whether a router or a chain in the labels names a middleware.
func Uses(labels map[string]string, middleware string) bool {
	for key, value := range labels {
		if strings.HasSuffix(strings.ToLower(key), ".middlewares") &&
			slices.ContainsFunc(list(value), func(name string) bool { return strings.HasPrefix(name+"@", middleware+"@") }) {
			return true
		}
	}
	return false
}
