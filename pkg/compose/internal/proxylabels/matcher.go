package proxylabels

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// match is an alternative of a rule: the requests with a host name that pass all tests.
type match struct {
	host  string // empty: any
	path  string // all requests begin with it; see api.HTTPRoute.Path
	tests []api.Condition
	// unknown says why the match accepts more requests than the rule. It is empty if the match is exact.
	unknown string
}

func test(part api.RequestPart, op api.ConditionOp, value string) api.Condition {
	return api.Condition{Part: part, Op: op, Value: value}
}

// and returns the requests that fit both matches, and false if their host names differ.
func (m match) and(o match) (match, bool) {
	switch {
	case m.host == "" || covers(m.host, o.host):
		m.host = o.host
	case o.host != "" && !covers(o.host, m.host):
		return m, false
	}
	if len(o.path) > len(m.path) {
		m.path = o.path
	}
	m.unknown = cmp.Or(m.unknown, o.unknown)
	m.tests = slices.Concat(m.tests, o.tests)
	return m, true
}

// covers reports whether a host name is the other one, or a wildcard for it.
func covers(host, other string) bool {
	_, parent, _ := strings.Cut(other, ".")
	return host == other || host == "*."+parent
}

// within reports whether the other match has all requests of this one.
func (m match) within(o match) bool {
	return m.host == o.host && (len(o.tests) == 0 || reflect.DeepEqual(m.tests, o.tests))
}

// simple reports whether a route without a rule has only requests of the match.
func (m match) simple() bool {
	return len(m.tests) == 0 || len(m.tests) == 1 &&
		(reflect.DeepEqual(m.tests[0], test(api.PartPath, api.WhenPrefix, m.path)) || reflect.DeepEqual(m.tests[0], anyCasePrefix(m.path)))
}

func anyCasePrefix(prefix string) api.Condition {
	return test(api.PartPath, api.WhenRegexp, "(?i)^"+regexp.QuoteMeta(prefix))
}

// mayHave reports whether requests for a host name may fit the match.
func (m match) mayHave(host string) bool {
	if strings.HasPrefix(host, "*") {
		return m.host == "" || strings.HasSuffix(host, m.host[1:])
	}
	return !slices.ContainsFunc(m.tests, func(c api.Condition) bool {
		return c.Part == api.PartHost && c.Op == api.WhenRegexp && !regexp.MustCompile(c.Value).MatchString(host)
	})
}

// negated returns the requests that fit none of the matches.
func negated(all []match) match {
	none := api.Condition{Op: api.WhenNone}
	for _, m := range all {
		if m.unknown != "" {
			return match{unknown: m.unknown}
		}
		one := api.Condition{Of: slices.Clone(m.tests)}
		if m.host != "" && m.host[0] != '*' { // a wildcard has a test already
			one.Of = append(one.Of, test(api.PartHost, api.WhenEqual, m.host))
		}
		none.Of = append(none.Of, one)
	}
	return match{tests: []api.Condition{none}}
}

// matcher returns the alternatives of one of Traefik's matchers, in version 2 or 3.
func matcher(name string, values []string) []match {
	var all []match
	switch kind := strings.ToLower(name); kind {
	case "header", "headers", "headerregexp", "headersregexp", "query", "queryregexp":
		all = []match{pairMatcher(kind, values)}
	default:
		for _, value := range values {
			all = append(all, valueMatcher(kind, value))
		}
	}
	for i, m := range all {
		if m.unknown == "" && (&api.Condition{Of: m.tests}).Validate() != nil {
			all[i] = match{unknown: cannotRead}
		}
		if m := &all[i]; m.unknown != "" {
			m.unknown = fmt.Sprintf("the rule has the matcher %.30q, %s", name, m.unknown)
		}
	}
	return all
}

const cannotRead = "with a value that orch cannot read"

func only(c api.Condition) match { return match{tests: []api.Condition{c}} }

func valueMatcher(kind, value string) match {
	switch kind {
	case "host", "hostheader":
		return hostMatcher(strings.ToLower(strings.TrimSuffix(value, ".")))
	case "hostregexp":
		m := only(test(api.PartHost, api.WhenRegexp, hostExpression(value)))
		m.host = wildcard(value)
		return m
	case "pathprefix":
		return pathMatcher(api.WhenPrefix, value)
	case "path":
		return pathMatcher(api.WhenEqual, value)
	case "pathregexp":
		return only(test(api.PartPath, api.WhenRegexp, value))
	case "method":
		return only(test(api.PartMethod, api.WhenEqual, strings.ToUpper(value)))
	case "clientip":
		clients, err := api.ParseClients(value)
		if err != nil {
			return match{unknown: cannotRead}
		}
		return only(api.Condition{Op: api.WhenClient, Value: clients.String()})
	}
	return match{unknown: "which orch does not know"}
}

func hostMatcher(host string) match {
	if host == "*" {
		return match{}
	}
	m := match{host: host}
	if parent, ok := strings.CutPrefix(host, "*"); ok {
		m.tests = []api.Condition{test(api.PartHost, api.WhenRegexp, "^[^.]+"+regexp.QuoteMeta(parent)+"$")}
	}
	return m
}

func pathMatcher(op api.ConditionOp, value string) match {
	if fixed, _, found := strings.Cut(value, "{"); found { // a pattern of version 2
		m := pathMatcher(api.WhenPrefix, fixed)
		m.unknown = "with a pattern"
		return m
	}
	if op == api.WhenPrefix && value == "/" {
		return match{}
	}
	m := only(test(api.PartPath, op, value))
	if path := strings.TrimRight(value, "/"); api.ValidateRoutePath(path) == nil {
		m.path = path
	}
	return m
}

// pairMatcher reads a matcher with a name and a value.
func pairMatcher(kind string, values []string) match {
	c := api.Condition{Part: api.PartQuery, Op: api.WhenEqual, Name: values[0]}
	if len(values) > 1 {
		c.Value = values[1]
		if strings.HasSuffix(kind, "regexp") {
			c.Op = api.WhenRegexp
		}
	}
	if strings.HasPrefix(kind, "header") {
		c.Part, c.Name = api.PartHeader, strings.ToLower(c.Name)
		if strings.HasPrefix(c.Name, "x-forwarded-") || slices.Contains([]string{"forwarded", "x-real-ip", "connection", "host"}, c.Name) {
			return match{unknown: "with a header that the front door replaces"}
		}
	}
	if len(values) > 2 || strings.Contains(c.Name, "=") || c.Part == api.PartHeader && len(values) < 2 {
		return match{unknown: cannotRead}
	}
	return only(c)
}

var (
	// anyName matches a regular expression for all names below a domain: {name:.+}.example.com in version 2
	// of Traefik, ^.+\.example\.com$ in version 3.
	anyName = regexp.MustCompile(`^(?:\{\w+(?::(?:\.[+*]|\[[^\]]*\][+*]))?\}|\^?(?:\.[+*]|\[[^\]]*\][+*])\\?)\.([a-zA-Z0-9-]+(?:\\?\.[a-zA-Z0-9-]+)*)\$?$`)
	// variable matches {name} and {name:EXPRESSION} of version 2.
	variable = regexp.MustCompile(`\{[A-Za-z_][\w-]*(?::((?:[^{}]|\{[^{}]*\})*))?\}`)
)

func wildcard(expression string) string {
	m := anyName.FindStringSubmatch(expression)
	if m == nil {
		return ""
	}
	return "*." + strings.ToLower(strings.ReplaceAll(m[1], `\`, ""))
}

// hostExpression returns the value of HostRegexp as a regular expression.
func hostExpression(value string) string {
	variables := variable.FindAllStringSubmatchIndex(value, -1)
	if variables == nil {
		return value
	}
	var b strings.Builder
	end := 0
	for _, at := range variables {
		expression := "[^.]+"
		if at[2] >= 0 {
			expression = value[at[2]:at[3]]
		}
		b.WriteString(regexp.QuoteMeta(value[end:at[0]]) + "(?:" + expression + ")")
		end = at[1]
	}
	return "(?i)^" + b.String() + regexp.QuoteMeta(value[end:]) + "$"
}
