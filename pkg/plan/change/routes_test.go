package change

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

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

// A change of routes alone replaces no task.
func TestRoutesRestartNothing(t *testing.T) {
	snap := state()
	next := snap.Services["web"].Spec
	next.HTTP = routed("", "a.test").HTTP
	changes, actions, err := planDeploy(snap, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{next}}, ids(), time.Unix(1, 0))
	if err != nil {
		t.Fatal(err)
	}
	web := snap.With(changes).Services["web"]
	if len(web.Spec.HTTP) != 1 || actions[0].Action != "updated" {
		t.Errorf("the service is %s, with the routes %v", actions[0].Action, web.Spec.HTTP)
	}
	if web.Update != nil || web.Previous != nil {
		t.Errorf("an update started: %+v", web.Update)
	}
}

// Routes use the newest version of a secret, so known content becomes a new version again.
func TestRouteSecretVersions(t *testing.T) {
	snap, newID := state(), ids()
	for i, content := range []string{"first", "second", "first"} {
		req := password(content)
		req.Services[0].Task.Files = nil
		req.Services[0].HTTP = []api.HTTPRoute{{Host: "a.test", Port: 80, Auth: "blog_password"}}
		if err := req.Validate(); err != nil {
			t.Fatal(err)
		}
		changes, _, err := planDeploy(snap, &req, newID, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range changes {
			if c.File != nil {
				c.File.Meta.Created = api.Index(i + 1) // as the store does
			}
		}
		snap = snap.With(changes)
		newest := snap.FileByName(api.ClassSecret, "blog_password")
		if string(newest.Data) != content {
			t.Errorf("after %q the newest version is %q", content, newest.Data)
		}
		if diff := cmp.Diff([]string{"blog_web"}, snap.FileUsers()[newest.ID]); diff != "" {
			t.Errorf("users of the secret (-want +got):\n%s", diff)
		}
	}
	missing := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{routed("blog_web", "a.test")}}
	missing.Services[0].HTTP[0].Certificate = "wildcard"
	if err := missing.Validate(); err == nil || !strings.Contains(err.Error(), "the secret wildcard, which the stack does not declare") {
		t.Errorf("a secret that is not declared: %v", err)
	}
	if _, _, err := planDeploy(state(), missing, ids(), time.Time{}); err == nil || !strings.Contains(err.Error(), "orch secret create wildcard FILE") {
		t.Errorf("a secret that does not exist: %v", err)
	}
}

// A rollback does not take back a host name that has moved to another service.
func TestRollbackAfterRouteMoved(t *testing.T) {
	now, snap := time.Unix(1000, 0), state()
	web := *snap.Services["web"]
	web.Spec.HTTP = routed("", "a.test").HTTP
	next := web.Spec
	next.HTTP, next.Task.Image = nil, "i:2"
	moved := snap.With([]api.Change{{Service: web.WithSpec(next, now)}, {Service: &api.Service{ID: "new", Spec: routed("blog_new", "a.test")}}})
	back, _, err := steer(moved, moved.Services["web"], api.SteerRollback, now)
	if err != nil {
		t.Fatal(err)
	}
	if len(back.Spec.HTTP) > 0 || back.Spec.Task.Image != "i:1" {
		t.Errorf("back at %s, with the routes %v", back.Spec.Task.Image, back.Spec.HTTP)
	}
}
