package httpproxy

import (
	"net/http"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestSlashAfterStrippedPath(t *testing.T) {
	f, plan := start(t), planFor(task(t, "t1", echo))
	plan.Routes = []api.DoorRoute{
		{HTTPRoute: api.HTTPRoute{Host: "example.com", Path: "/tool", Strip: true, Port: 80}, Service: "web"},
		{HTTPRoute: api.HTTPRoute{Host: "example.com", Path: "/kept", Port: 80}, Service: "web"},
	}
	f.apply(plan)
	for _, tt := range []struct{ method, path, upgrade, to string }{
		{"GET", "/tool", "", "/tool/"}, {"HEAD", "/tool?a=%2F&b", "", "/tool/?a=%2F&b"},
		{"GET", "/tool/", "", ""}, {"GET", "/tool/main.js", "", ""}, {"GET", "/kept", "", ""},
		{"POST", "/tool", "", ""}, {"GET", "/tool", "websocket", ""},
	} {
		r, _ := http.NewRequest(tt.method, "https://example.com"+tt.path, nil)
		if tt.upgrade != "" {
			r.Header["Connection"], r.Header["Upgrade"] = []string{"Upgrade"}, []string{tt.upgrade}
		}
		resp, err := f.client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if to := resp.Header.Get("Location"); to != tt.to || (resp.StatusCode == 200) != (tt.to == "") {
			t.Errorf("%+v: %s, to %q", tt, resp.Status, to)
		}
	}
}
