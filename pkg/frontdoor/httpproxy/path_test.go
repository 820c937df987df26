package httpproxy

import (
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// tableOf has a route for each host and path.
func tableOf(routes ...string) *table {
	plan := &api.DoorPlan{}
	for _, r := range routes {
		host, path, _ := strings.Cut(r, "/")
		if path != "" {
			path = "/" + path
		}
		plan.Routes = append(plan.Routes, api.DoorRoute{HTTPRoute: api.HTTPRoute{Host: host, Path: path}})
	}
	return New(Config{}).newTable(plan, &table{}, map[string][]api.DoorRoute{"": plan.Routes})
}

func TestFind(t *testing.T) {
	table := tableOf("one.example", "example.com", "example.com/api", "example.com/api/v2/", "example.com/über", "part.example/app", "*.example.com", "*.example.com/x")
	for _, test := range []struct{ url, want string }{
		{"one.example/a/../b//c%2fd", "one.example"}, // one route: no path can reach another
		{"example.com", "example.com"},
		{"example.com/", "example.com"},
		{"example.com/apis", "example.com"},
		{"example.com/api", "example.com/api"},
		{"example.com/api/", "example.com/api"},
		{"example.com/%61pi/x", "example.com/api"},
		{"example.com/api/v2", "example.com/api/v2/"},
		{"example.com/api/v2/x", "example.com/api/v2/"},
		{"example.com/api/v22", "example.com/api"},
		{"example.com/%C3%BCber/x", "example.com/über"},
		{"example.com/api/group%2Fproject", "example.com/api"},
		{"example.com/x%2Fapi", "example.com"},
		{"example.com/.well-known/x", "example.com"},
		{"example.com/x//y", "example.com"},
		{"example.com/%2Fapi", "ambiguous"},
		{"example.com//api", "ambiguous"},
		{"example.com/api%2Fv2", "ambiguous"},
		{"example.com/api%5Cv2", "ambiguous"},
		{"example.com/x/../api", "ambiguous"},
		{"example.com/x/%2e%2E/api", "ambiguous"},
		{"example.com/x/..%2fapi", "ambiguous"},
		{"example.com/x/..;/api", "ambiguous"},
		{"example.com/api;v=1/x", "ambiguous"},
		{"part.example/app/x", "part.example/app"},
		{"part.example/other", ""},
		{"part.example/app/../other", "ambiguous"},
		{"a.example.com/y", "*.example.com"},
		{"a.example.com/x", "*.example.com/x"},
		{"a.b.example.com/", ""},
		{"example.org/", ""},
		{"localhost/", ""},
	} {
		host, path, _ := strings.Cut(test.url, "/")
		r, ambiguous := table.find(host, "/"+path)
		got := ""
		if ambiguous {
			got = "ambiguous"
		} else if r != nil {
			got = r.Host + r.Path
		}
		if got != test.want {
			t.Errorf("%s leads to %q, want %q", test.url, got, test.want)
		}
	}
}

func TestHostName(t *testing.T) {
	for host, want := range map[string]string{
		"Example.COM": "example.com", "example.com:8080": "example.com", "example.com.": "example.com", "example.com.:443": "example.com",
		"[::1]": "[::1]", "[::1]:80": "[::1]", "": "",
	} {
		if got := hostName(host); got != want {
			t.Errorf("%s: %s, want %s", host, got, want)
		}
	}
}

func TestStripped(t *testing.T) {
	for _, test := range []struct{ path, prefix, want string }{
		{"/api", "/api", "/"}, {"/api/", "/api", "/"}, {"/%61pi/x%2Fy/z", "/api", "/x%2Fy/z"}, {"/a/b/c", "/a/b", "/c"},
	} {
		if got := stripped(test.path, test.prefix); got != test.want {
			t.Errorf("%s without %s: %s, want %s", test.path, test.prefix, got, test.want)
		}
	}
}

// FuzzFind reads paths as different servers do. Each must see a path of the route that was chosen.
func FuzzFind(f *testing.F) {
	for _, seed := range []string{"/a/b", "/a%2fb/..", "//a", "/a/..;x/b", `/x\a`, "/a//b", "/%2e%2e/a", "/a;/b", "/./a", "/x%2f%2fa/b"} {
		f.Add(seed)
	}
	table := tableOf("example.com", "example.com/a", "example.com/a/b")
	decode := func(p string) string { return must(url.PathUnescape(p)) }
	merge := func(p string) string {
		for strings.Contains(p, "//") {
			p = strings.ReplaceAll(p, "//", "/")
		}
		return p
	}
	plain := func(p string) string {
		segments := strings.Split(p, "/")
		for i := range segments {
			segments[i], _, _ = strings.Cut(segments[i], ";")
		}
		return strings.Join(segments, "/")
	}
	servers := map[string]func(string) string{
		"decodes":             decode,
		"cleans":              path.Clean,
		"decodes, cleans":     func(p string) string { return path.Clean(decode(p)) },
		"cleans, decodes":     func(p string) string { return decode(path.Clean(p)) },
		"decodes, merges":     func(p string) string { return merge(decode(p)) },
		"merges, decodes":     func(p string) string { return decode(merge(p)) },
		"Java":                func(p string) string { return path.Clean(decode(plain(p))) },
		"Java, decodes first": func(p string) string { return path.Clean(plain(decode(p))) },
		"Windows":             func(p string) string { return path.Clean(strings.ReplaceAll(decode(p), `\`, "/")) },
	}
	f.Fuzz(func(t *testing.T, target string) {
		r, err := http.NewRequest(http.MethodGet, "http://example.com"+target, nil)
		if err != nil || !strings.HasPrefix(target, "/") {
			t.Skip()
		}
		escaped := r.URL.EscapedPath()
		found, ambiguous := table.find("example.com", escaped)
		if ambiguous {
			return
		}
		for name, read := range servers {
			seen := read(escaped)
			want := ""
			for _, prefix := range []string{"/a/b", "/a"} {
				if within(seen, prefix) {
					want = prefix
					break
				}
			}
			if found.path != want {
				t.Errorf("%s goes to the route %q, but a server that %s sees %s, of %q", escaped, found.path, name, seen, want)
			}
		}
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
