package proxylabels

import (
	"net/url"
	"regexp"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// hostRedirect is a redirectregex. Examples show what it does with a host name: the expression itself can
// be written in too many ways.
type hostRedirect struct {
	api.URLRedirect
	expression *regexp.Regexp
}

func newHostRedirect(options map[string]field) (*hostRedirect, error) {
	given := api.URLRedirect{From: options["regex"].value, To: options["replacement"].value, Permanent: options["permanent"].value == "true"}
	compiled, err := regexp.Compile(given.From)
	return &hostRedirect{given, compiled}, err
}

// of returns the host name that requests for a host are redirected to, or "" if the host name stays. It
// returns false if the redirect changes the path, too.
func (r *hostRedirect) of(host string) (to string, ok bool) {
	const rest = "/a/b?c=d"
	example := strings.Replace(host, "*", "any", 1)
	for _, scheme := range []string{"http://", "https://"} {
		from := scheme + example + rest
		next := r.expression.ReplaceAllString(from, r.To)
		if next == from {
			continue
		}
		u, err := url.Parse(next)
		if err != nil || u.RequestURI() != rest {
			return "", false
		}
		if u.Hostname() != example {
			to = strings.ToLower(u.Hostname())
		}
	}
	return to, true
}

// mayApply reports whether the expression may match an https:// URL of a host name. It is false only if the
// expression begins with fixed text that no such URL has.
func (r *hostRedirect) mayApply(host string) bool {
	rest := strings.TrimPrefix(r.From, "^")
	if after, ok := strings.CutPrefix(rest, "https?"); ok {
		rest = "https" + after
	}
	unanchored, err := regexp.Compile(rest)
	if err != nil || host[0] == '*' || !strings.HasPrefix(rest, "http") {
		return true
	}
	fixed, _ := unanchored.LiteralPrefix()
	start := "https://" + host + "/"
	return strings.HasPrefix(start, fixed) || strings.HasPrefix(fixed, start)
}
