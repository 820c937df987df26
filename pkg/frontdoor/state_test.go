package frontdoor

import (
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

var t0 = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func spec(name string) api.ServiceSpec {
	return api.ServiceSpec{Name: name, Mode: api.ModeReplicated, Replicas: 2, Task: api.TaskSpec{Image: "i:1"}}
}

// state returns a cluster with the service blog_web.
func state() *api.Snapshot {
	web := &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web"), SpecVersion: 5, Meta: api.Meta{Created: 5, Modified: 5}}
	return &api.Snapshot{Index: 9, Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}, Services: map[api.ServiceID]*api.Service{"web": web}}
}

func planDeploy(snap *api.Snapshot, req *api.DeployRequest) (*change.Plan, error) {
	n := 0
	newID := func() string { n++; return fmt.Sprintf("id%d-%d", snap.Index, n) }
	return change.Make(change.Input{Snapshot: snap, Now: t0, NewID: newID, Checks: []change.Check{check}}, change.Deploy{DeployRequest: req})
}

// routed returns a service with HTTP routes for HOST/PATH, or FROM>HOST for a redirect.
func routed(name string, routes ...string) api.ServiceSpec {
	s := spec(name)
	for _, text := range routes {
		from, to, redirects := strings.Cut(text, ">")
		route := api.HTTPRoute{Host: from, Port: 80}
		if redirects {
			route.Host, route.Redirect = to, []string{from}
		} else if i := strings.Index(text, "/"); i > 0 {
			route.Host, route.Path = text[:i], text[i:]
		}
		s.HTTP = append(s.HTTP, route)
	}
	return s
}
