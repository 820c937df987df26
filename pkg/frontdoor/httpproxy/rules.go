package httpproxy

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// reading is a request together with one interpretation of its path.
type reading struct {
	*http.Request
	host, path string
	anyCase    bool // of the path
}

// choose returns the route for a request, as find does. It also knows routes with rules.
func (t *table) choose(host string, r *http.Request) (found *route, ambiguous bool) {
	escaped, parent := r.URL.EscapedPath(), host[max(0, strings.IndexByte(host, '.')):]
	if !t.ruled[host] && !t.ruled[parent] {
		return t.find(host, escaped)
	}
	routes := slices.Concat(t.hosts[host], t.wildcards[parent])
	strict, lenient, dots := readings(escaped)
	found = winner(routes, &reading{Request: r, host: host, path: strict})
	if found == nil || !slices.ContainsFunc(routes, (*route).readsPath) {
		return found, false
	}
	if dots || found.Strip && hasDots(stripped(escaped, found.path)) {
		return found, true
	}
	if strict != escaped || lenient != escaped {
		lenient = cleaned(lenient, strict)
		reserved := decodeUnreserved(escaped)
		for _, other := range []string{lenient, r.URL.Path, cleaned(r.URL.Path, r.URL.Path), reserved, cleaned(reserved, reserved)} {
			if winner(routes, &reading{Request: r, host: host, path: other}) != found {
				return found, true
			}
		}
	}
	return found, found.bypasses(winner(routes, &reading{Request: r, host: host, path: strings.ToLower(lenient), anyCase: true}))
}

func hasDots(escaped string) bool {
	_, _, dots := readings(escaped)
	return dots
}

// cleaned returns a path without double slashes. It ends with a slash if the original does.
func cleaned(text, original string) string {
	text = path.Clean("/" + text)
	if text != "/" && strings.HasSuffix(original, "/") {
		text += "/"
	}
	return text
}

// reservedEscape matches the escapes that Traefik does not decode before it compares a path with rules.
var reservedEscape = regexp.MustCompile(`(?i)%(2[13-9ABCF]|3[ABDF]|40|5[BD])`)

func decodeUnreserved(escaped string) string {
	decoded, err := url.PathUnescape(reservedEscape.ReplaceAllString(escaped, "%25$1"))
	if err != nil {
		return escaped
	}
	return decoded
}

// winner returns the route that gets a request, or nil. routes has those of the host name before those of
// a wildcard, each with the longest path first.
func winner(routes []*route, r *reading) *route {
	var plain, first, firm *route // the best without a rule, with a rule, and with a rule that does not yield
	for _, next := range routes {
		switch {
		case next.Rule == nil:
			if plain == nil && (within(r.path, next.path) || r.anyCase && withinAnyCase(r.path, next.path)) {
				plain = next
			}
		case next.when.holds(r):
			first = higher(first, next)
			if !next.Rule.Yields {
				firm = higher(firm, next)
			}
		}
	}
	first, firm = ruleOrPlain(first, plain), ruleOrPlain(firm, plain)
	if firm != nil && (firm.Guarded() || firm.Rule != nil && first.Closed() != "") {
		return firm
	}
	return first
}

// higher returns the route with the higher priority, or else the stricter one, or else a. a may be nil.
func higher(a, b *route) *route {
	if a == nil || cmp.Or(cmp.Compare(b.Priority(), a.Priority()), cmp.Compare(b.strictness(), a.strictness())) > 0 {
		return b
	}
	return a
}

func (r *route) strictness() int {
	switch {
	case r.Closed() != "":
		return 2
	case r.Guarded():
		return 1
	}
	return 0
}

// ruleOrPlain decides between a route with a rule and one without. Both may be nil. An open rule takes
// nothing from a route with a longer path, or with the host name itself instead of a wildcard.
func ruleOrPlain(ruled, plain *route) *route {
	switch {
	case ruled == nil || plain == nil:
		return cmp.Or(ruled, plain)
	case !ruled.Guarded() && plain.Host == ruled.Host && len(plain.path) > len(ruled.path),
		!ruled.Guarded() && plain.Host != ruled.Host && ruled.Host[0] == '*':
		return plain
	case ruled.Priority() == plain.Priority() && ruled.strictness() == plain.strictness():
		return ruled // it has only a part of the other's requests
	}
	return higher(plain, ruled)
}

func (r *route) readsPath() bool {
	return r.path != "" || r.when.readsPath() || r.Rule != nil && len(r.Rule.Redirects) > 0
}

// condition is an api.Condition, ready for requests.
type condition struct {
	api.Condition
	of         []condition
	expression *regexp.Regexp
	clients    netip.Prefix
}

// conditionOf returns the condition of a route. An invalid one is true for all requests: see wrap.
func conditionOf(r *api.DoorRoute) condition {
	if r.Rule == nil || r.Rule.When.Validate() != nil {
		return condition{}
	}
	return compile(r.Rule.When)
}

// compile needs a valid condition.
func compile(given api.Condition) condition {
	c := condition{Condition: given}
	for _, part := range given.Of {
		c.of = append(c.of, compile(part))
	}
	if given.Op == api.WhenRegexp {
		c.expression = regexp.MustCompile(given.Value)
	}
	if given.Op == api.WhenClient {
		c.clients = netip.MustParsePrefix(given.Value)
	}
	return c
}

func (c *condition) readsPath() bool {
	return c.Part == api.PartPath || slices.ContainsFunc(c.of, func(part condition) bool { return part.readsPath() })
}

func (c *condition) holds(r *reading) bool {
	switch c.Op {
	case api.WhenAll:
		return !c.hasPart(r, false)
	case api.WhenAny:
		return c.hasPart(r, true)
	case api.WhenNone:
		return !c.hasPart(r, true)
	case api.WhenClient:
		return c.clients.Contains(clientOf(r.Request))
	default:
		return c.compares(r)
	}
}

// hasPart reports whether one of the condition's parts has this result.
func (c *condition) hasPart(r *reading, result bool) bool {
	for i := range c.of {
		if c.of[i].holds(r) == result {
			return true
		}
	}
	return false
}

func (c *condition) compares(r *reading) bool {
	want := c.Value
	fits := func(text string) bool {
		if c.expression != nil {
			return c.expression.MatchString(text)
		}
		return text == want || c.Op == api.WhenPrefix && strings.HasPrefix(text, want)
	}
	switch c.Part {
	case api.PartHost:
		return fits(r.host)
	case api.PartMethod:
		return fits(r.Method)
	case api.PartHeader:
		return slices.ContainsFunc(r.Header.Values(c.Name), fits)
	case api.PartQuery:
		query, _ := url.ParseQuery(strings.ReplaceAll(r.URL.RawQuery, ";", "&")) // as for Traefik, the valid pairs count
		return slices.ContainsFunc(query[c.Name], fits)
	default:
		if r.anyCase {
			want = strings.ToLower(want)
		}
		return fits(r.path)
	}
}
