package httpproxy

import (
	"net/http"
	"net/netip"
	"regexp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// clientOf returns the client's address, also behind trusted proxies: see identify.
func clientOf(r *http.Request) netip.Addr { return addrOf(r.RemoteAddr) }

func addrOf(remoteAddr string) netip.Addr {
	remote, _ := netip.ParseAddrPort(remoteAddr) // no range has an invalid address
	return remote.Addr().Unmap().WithZone("")
}

// takesConnection reports whether the route's via has the address that connected. With the PROXY protocol there are
// two, and either counts: the load balancer, and the client that it names, which may be a CDN. No header counts.
func (r *route) takesConnection(e *exchange) bool {
	if r.Via == "" || r.via.contain(addrOf(e.peer), e.lists) {
		return true
	}
	c, isTCP := e.Value(connKey{}).(*conn)
	return isTCP && r.via.contain(addrPortOf(c.RemoteAddr()).Addr().WithZone(""), e.lists)
}

func allowOnly(allowed sources, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client := clientOf(r)
		if !allowed.contain(client, exchangeOf(r.Context()).lists) {
			answer(w, r, http.StatusForbidden, "The address "+client.String()+" may not use this service.")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// applyRule adds what a rule does with its requests. A rule that this version cannot read closes the route.
func applyRule(rule *api.RouteRule, next http.Handler) http.Handler {
	if rule.Closed != "" || rule.Validate() != nil {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			answer(w, r, http.StatusForbidden, "This route is closed. `orch http ls` says why.")
		})
	}
	for _, to := range slices.Backward(rule.Redirects) {
		next = redirectURLs(to, next)
	}
	return next
}

func redirectURLs(to api.URLRedirect, next http.Handler) http.Handler {
	from, status := regexp.MustCompile(to.From), http.StatusTemporaryRedirect
	if to.Permanent {
		status = http.StatusPermanentRedirect
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		target := cleaned(r.URL.EscapedPath(), r.URL.Path)
		if r.URL.RawQuery != "" {
			target += "?" + r.URL.RawQuery
		}
		for _, target := range []string{target, decodeUnreserved(target)} {
			old := "https://" + hostName(r.Host) + target
			if moved := from.ReplaceAllString(old, to.To); moved != old {
				http.Redirect(w, r, moved, status)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}
