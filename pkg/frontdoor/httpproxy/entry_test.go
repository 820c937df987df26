package httpproxy

import (
	"net/http"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestEntry(t *testing.T) {
	web := task(t, "t1", echo)
	f := start(t)
	plan := planFor(web)
	plan.Thumbprint = "thumb"
	plan.Routes[0].Redirect = []string{"www.example.com", "old.example"}
	plan.Routes = append(plan.Routes,
		api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: "plain.example", Port: 80, Plain: true, Redirect: []string{"www.plain.example"}}, Service: "web"},
		api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: "*.example.com", Port: 80}, Service: "web"},
		api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: "other.example", Path: "/api", Strip: true, Port: 80}, Service: "web"},
	)
	f.apply(plan)
	client := f.client()
	for _, test := range []struct {
		url    string
		status int
		want   string // the body, or the new location
	}{
		{"http://example.com/a?b=c;d", 308, "https://example.com/a?b=c;d"},
		{"http://EXAMPLE.com:80/a", 308, "https://example.com/a"},
		{"https://example.com/a%2Fb/../c?b=c;d&%", 200, "GET example.com/a%2Fb/../c?b=c;d&% "},
		{"http://www.example.com/a", 308, "https://example.com/a"},
		{"https://www.example.com/a", 308, "https://example.com/a"},
		{"https://any.example.com/a", 200, "GET any.example.com/a "},
		{"http://old.example//a", 308, "https://example.com//a"},
		{"http://plain.example/a", 200, "GET plain.example/a "},
		{"http://www.plain.example/a", 308, "http://plain.example/a"},
		{"https://other.example/api/x%2Fy", 200, "GET other.example/x%2Fy "},
		{"https://other.example/api/../x", 400, "Servers read this path in different ways. Remove dots, double slashes and encoded slashes, and check its capitals.\n"},
		{"https://other.example/", 404, "No service has a route for other.example and this path.\n"},
		{"http://unknown.example/", 404, "No service has a route for unknown.example and this path.\n"},
		{"http://unknown.example/.well-known/acme-challenge/a-B_9", 200, "a-B_9.thumb"},
		{"https://example.com/.well-known/acme-challenge/a", 200, "a.thumb"},                                          // redirected by a proxy in front
		{"http://plain.example/.well-known/acme-challenge/a", 200, "GET plain.example/.well-known/acme-challenge/a "}, // the service's own
		{"http://unknown.example/.well-known/acme-challenge/a%3Cb", 404, "This is not an ACME challenge token.\n"},
		{"http://example.com/.well-known/acme-challenge/", 404, "This is not an ACME challenge token.\n"},
	} {
		resp, err := client.Get(test.url)
		if err != nil {
			t.Errorf("%s: %v", test.url, err)
			continue
		}
		got := resp.Header.Get("Location")
		if got == "" {
			got = bodyOf(t, resp)
		}
		resp.Body.Close()
		if resp.StatusCode != test.status || got != test.want {
			t.Errorf("%s: %d %q, want %d %q", test.url, resp.StatusCode, got, test.status, test.want)
		}
	}
	if resp, err := client.Post("http://example.com/", "", nil); err != nil || resp.StatusCode != http.StatusPermanentRedirect {
		t.Errorf("POST without TLS: %v, %v", resp, err)
	}
}
