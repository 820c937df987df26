package httpproxy

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// versions returns a client for each version of HTTP.
func (f *front) versions() map[string]*http.Client {
	h1 := f.client()
	h1.Transport.(*http.Transport).ForceAttemptHTTP2 = false
	return map[string]*http.Client{"HTTP/1.1": h1, "HTTP/2.0": f.client(), "HTTP/3.0": {Transport: f.http3(nil)}}
}

// An answer without a type gets none. A guess would turn a user's upload into a page of the site.
func TestNoGuessedType(t *testing.T) {
	f := start(t, task(t, "t1", func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Content-Type"] = nil
		w.Header().Set("X-Content-Type-Options", "nosniff")
		io.WriteString(w, "<html><body>an upload")
	}))
	for version, client := range f.versions() {
		resp, err := client.Get("https://example.com/")
		if err != nil {
			t.Fatal(err)
		}
		if body := bodyOf(t, resp); body != "<html><body>an upload" || resp.Header["Content-Type"] != nil {
			t.Errorf("%s: %q with the type %q", version, body, resp.Header["Content-Type"])
		}
	}
}

// A GET that a task drops is sent again, whatever version the client uses. A GET with a body keeps it.
func TestDroppedGet(t *testing.T) {
	var drop atomic.Bool
	f := start(t, task(t, "t1", func(w http.ResponseWriter, r *http.Request) {
		if drop.Swap(false) {
			panic(http.ErrAbortHandler)
		}
		echo(w, r)
	}))
	for version, client := range f.versions() {
		drop.Store(true)
		if status, body := get(t, client, "https://example.com/"); body != "GET example.com/ " {
			t.Errorf("%s: %d %s", version, status, body)
		}
		unknownLength := struct{ io.Reader }{strings.NewReader("query")}
		resp, err := client.Do(must(http.NewRequest(http.MethodGet, "https://example.com/", unknownLength)))
		if err != nil {
			t.Fatal(err)
		}
		if body := bodyOf(t, resp); body != "GET example.com/ query" {
			t.Errorf("%s, with a body: %s %s", version, resp.Status, body)
		}
	}
}

// Express and ASP.NET serve /admin for /ADMIN. Such a request must not get around the password of /admin.
func TestCapitalsOfGuardedPath(t *testing.T) {
	web := task(t, "t1", named("web"))
	f, plan := start(t), planFor(web)
	route := func(service string, r api.HTTPRoute) {
		r.Host, r.Port = "example.com", 80
		plan.Routes = append(plan.Routes, api.DoorRoute{HTTPRoute: r, Service: service})
	}
	route("web", api.HTTPRoute{Path: "/admin", Auth: "staff"})
	route("web", api.HTTPRoute{Path: "/admin/public"})
	route("web", api.HTTPRoute{Path: "/Team", ForwardAuth: &api.ForwardAuth{URL: "http://127.0.0.1:1/"}})
	route("web", api.HTTPRoute{Path: "/docs", Compress: true})
	route("other", api.HTTPRoute{Path: "/api", Auth: "staff"})
	f.apply(plan)
	f.SetSecrets(&api.DoorSecrets{Update: true, Users: map[string][]byte{"staff": []byte(htpasswdLines)}})
	for path, want := range map[string]int{
		"/admin": 401, "/admin/Users": 401, "/ADMIN": 400, "/%41dmin/users": 400, "/team": 400, "/admin/public/A": 200,
		"/Administration": 200, "/Docs": 200, // no guarded route
		"/API": 200, // the guarded route is another service's
	} {
		if status, body := get(t, f.client(), "https://example.com"+path); status != want {
			t.Errorf("%s: %d %s, want %d", path, status, body, want)
		}
	}
}
