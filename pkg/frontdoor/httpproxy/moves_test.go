package httpproxy

import (
	"net/http"
	"testing"
)

// A request that has found its route just before the route moves is answered by the old service.
func TestRouteMovesDuringRequest(t *testing.T) {
	f := start(t, task(t, "blue", named("blue")))
	before := f.table.Load()
	next := planFor(task(t, "green", named("green")))
	next.Services[0].Name = "green"
	for i := range next.Routes {
		next.Routes[i].Service = "green"
	}
	f.apply(next)
	after := f.table.Load()
	url := "https://" + next.Routes[0].Host + "/"
	for want, routes := range map[string]*table{"blue": before, "green": after} {
		f.table.Store(routes)
		if status, body := get(t, f.client(), url); status != http.StatusOK || body != want {
			t.Errorf("%d %q, want %q", status, body, want)
		}
	}
}

// The plan that changes a route's port says where the tasks listen for the new port only.
func TestPortChangesDuringRequest(t *testing.T) {
	old, draining := task(t, "old", named("old")), task(t, "draining", named("draining"))
	f := start(t, old, draining)
	before := f.table.Load()
	const newPort = 3000
	// Another server stands in for port 80 itself, which is not the test's.
	old.Ports, draining.Draining = map[uint16]uint16{newPort: old.Ports[80], 80: task(t, "", named("port 80")).Ports[80]}, true
	next := planFor(old, draining)
	next.Routes[0].Port = newPort
	f.apply(next)
	f.table.Store(before)
	for range 10 {
		if status, body := get(t, f.client(), "https://example.com/"); status != http.StatusOK || body != "old" {
			t.Fatalf("%d %q, want the old task", status, body)
		}
	}
}
