package httpproxy

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestAllow(t *testing.T) {
	web := task(t, "web", named("web"))
	f := start(t, web)
	office := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("2001:db8::/32")}
	for _, test := range []struct {
		trusted            bool
		forwardedFor, path string
		want               int
	}{
		{false, "", "/", 200},
		{false, "", "/admin", 403},
		{false, "", "/ADMIN", 400},
		{false, "192.0.2.7", "/admin", 403},
		{true, "", "/admin", 403},
		{true, "192.0.2.7", "/admin", 200},
		{true, "::ffff:192.0.2.7", "/admin", 200},
		{true, "2001:db8::7", "/admin", 200},
		{true, "2001:db9::7", "/admin", 403},
		{true, "192.0.2.7, 198.51.100.1", "/admin", 403},
	} {
		plan := planFor(web)
		plan.Routes = append([]api.DoorRoute{{HTTPRoute: api.HTTPRoute{Host: "example.com", Path: "/admin", Port: 80, Allow: office}, Service: "web"}}, plan.Routes...)
		if test.trusted {
			plan.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
		}
		f.apply(plan)
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://example.com"+test.path, nil)
		req.Header.Set("X-Forwarded-For", test.forwardedFor)
		resp, err := f.client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if body := bodyOf(t, resp); resp.StatusCode != test.want {
			t.Errorf("%+v: %d %s", test, resp.StatusCode, body)
		}
	}
}

// tests/proxies compares rules with Traefik and Caddy. This test needs neither.
func TestRules(t *testing.T) {
	web := task(t, "web", named("web"))
	f := start(t, web)
	prefix := api.Condition{Op: api.WhenPrefix, Part: api.PartPath, Value: "/admin"}
	for name, test := range map[string]struct {
		rule api.RouteRule
		want map[string]int
	}{
		"closed": {
			api.RouteRule{When: prefix, Priority: 100, Closed: "why"},
			map[string]int{"/": 200, "/admin": 403, "/admin.php": 403, "/%61dmin": 403, "//admin": 400, "/Admin": 400, "/x/../admin": 400},
		},
		"a low priority":     {api.RouteRule{When: prefix, Priority: 1, Closed: "why"}, map[string]int{"/admin": 200}},
		"of a later version": {api.RouteRule{When: api.Condition{Op: "moon"}, Priority: 100}, map[string]int{"/": 403}},
		"a redirect": {
			api.RouteRule{When: prefix, Priority: 100, Redirects: []api.URLRedirect{{From: "/admin/old$", To: "/new"}}},
			map[string]int{"/admin/old": 307, "/admin/%6Fld": 307, "/admin/x": 200},
		},
	} {
		plan := planFor(web)
		plan.Routes = append([]api.DoorRoute{{HTTPRoute: api.HTTPRoute{Host: "example.com", Path: "/admin", Port: 80, Rule: &test.rule}, Service: "web"}}, plan.Routes...)
		f.apply(plan)
		for path, want := range test.want {
			if status, _ := get(t, f.client(), "https://example.com"+path); status != want {
				t.Errorf("%s: %s gets %d, want %d", name, path, status, want)
			}
		}
	}
}
