package proxylabels

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseRule(t *testing.T) {
	for _, tt := range []struct{ rule, want string }{
		{"Host(`a.test`)", "a.test"},
		{`Host("A.test")`, "a.test"},
		{"Host(`a.test`, `b.test`)", "a.test b.test"},
		{"Host(`a.test`)||Host(`b.test`)", "a.test b.test"},
		// !: only with a rule in the route; ?: with more requests than the rule has
		{"Host(`a.test`) && PathPrefix(`/x/`)", "a.test/x!"},
		{"Host(`a.test`) && Path(`/x`)", "a.test/x!"},
		{"Host(`a.test`) && PathPrefix(`/`)", "a.test"},
		{"Host(`a.test`) && (PathPrefix(`/x`) || PathPrefix(`/y`))", "a.test/x a.test/y"},
		{"Host(`a.test`) && PathPrefix(`/x`) || Host(`b.test`)", "a.test/x b.test"},
		{"(Host(`a.test`) || Host(`b.test`)) && PathPrefix(`/x`) && PathPrefix(`/x/y`)", "a.test/x/y! b.test/x/y!"},
		{"Host(`a.test`) && Host(`b.test`)", ""},
		{`Host("a.test") && PathPrefix("/\x61")`, "a.test/a"},
		{"PathPrefix(`/x`)", "/x"},
		{"HostRegexp(`{name:[a-z0-9-]+}.a.test`)", "*.a.test!"},
		{"HostRegexp(`{name}.a.test`)", "*.a.test!"},
		{"HostRegexp(`^.+\\.a\\.test$`)", "*.a.test!"},
		{"HostRegexp(`[a-z]+\\.a\\.test`) && Host(`b.a.test`)", "b.a.test!"},
		{"HostRegexp(`{name:(a|b)}.a.test`)", "!"},
		{"HostRegexp(`(`)", "?"},
		{"Host(`a.test`) && ClientIP(`192.0.2.1`)", "a.test!"},
		{"Host(`a.test`) && !Path(`/x`)", "a.test!"},
		{"Host(`a.test`) && PathPrefix(`/x/{id:[0-9]+}`)", "a.test/x!?"},
		{"Host(`a.test`) && !(Path(`/x`) && Moon(`full`))", "a.test?"},
		{"Host(`a.test`) && Header(`X-Forwarded-For`, `192.0.2.1`)", "a.test?"},
		{"", "error: the rule is not complete"},
		{"Host()", "error: the rule is not complete"},
		{"Host(a.test)", "error: the rule is not complete"},
		{"Host(`a.test`", "error: the rule is not complete"},
		{"Host(`a.test", "error: the rule is not complete"},
		{"Host(`a.test`) &&", "error: the rule is not complete"},
		{"Host(`a.test`) Host(`b.test`)", "error: the rule is not complete"},
		{"(Host(`a.test`)", "error: the rule is not complete"},
		{many("a", 40) + " && " + many("b", 40), "error: the rule has too many alternatives"},
	} {
		matches, err := parseRule(tt.rule)
		got := []string{}
		for _, m := range matches {
			text := m.host + m.path
			if !m.simple() {
				text += "!"
			}
			if m.unknown != "" {
				text += "?"
			}
			got = append(got, text)
		}
		if err != nil {
			got = []string{"error: " + err.Error()}
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %q, want %q", tt.rule, got, tt.want)
		}
	}
}

// many returns a rule with n paths.
func many(name string, n int) string {
	var paths []string
	for i := range n {
		paths = append(paths, fmt.Sprintf("`/%s%d`", name, i))
	}
	return "PathPrefix(" + strings.Join(paths, ",") + ")"
}

// No labels make the reader panic, and a router with an unknown middleware never becomes a route.
func FuzzRead(f *testing.F) {
	f.Add("traefik.http.routers.a.rule", "Host(`a.test`) && (Path(`/x`) || !Host(`b`))", "traefik.http.routers.a.middlewares", "a,b@file")
	f.Add("traefik.http.routers.a.rule", "Host(`a.test`)", "traefik.http.services.a.loadbalancer.server.port", "80")
	f.Add("traefik.http.middlewares.a.chain.middlewares", "a", "traefik.http.middlewares.a.redirectregex.regex", "(")
	f.Add("caddy", "a.test, http://b.test", "caddy.handle_path", "/x/*")
	f.Add("caddy_0.0_route.1_reverse_proxy", "/x* {{upstreams h2c 80}}", "caddy_0", "a.test")
	f.Fuzz(func(t *testing.T, key1, value1, key2, value2 string) {
		labels := map[string]string{key1: value1, key2: value2, "traefik.http.routers.r.rule": "Host(`r.test`)", "traefik.http.routers.r.middlewares": "a"}
		result := Read([]Service{{Name: "web", Labels: labels}, {Name: "other", Labels: map[string]string{key1: value1}}})
		for _, r := range result.Routes {
			if r.Service == "" || r.Label == "" {
				t.Errorf("a route without a service or a label: %+v", r)
			}
			known := strings.HasPrefix(key1, "traefik.") && strings.Contains(key1, ".a.") || strings.HasPrefix(key2, "traefik.") && strings.Contains(key2, ".a.")
			if r.Host == "r.test" && r.Label == "traefik.http.routers.r.rule" && !known && r.Closed() == "" {
				t.Errorf("a route without its middleware: %+v", r)
			}
		}
	})
}
