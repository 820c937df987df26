package control

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// blogAndShop creates services of two stacks.
func blogAndShop(t *testing.T, s *site) {
	t.Helper()
	must(s.Replica.Commit(t.Context(), []api.Change{
		{Service: &api.Service{ID: "aa1", Stack: "blog", Spec: spec("blog_db")}},
		{Service: &api.Service{ID: "ab2", Stack: "blog", Spec: spec("blog_web")}},
		{Service: &api.Service{ID: "b3", Stack: "shop", Spec: spec("shop_web")}},
	}))
}

// Named services are returned in the order of the request. The error lists all unknown names.
func TestServicesByRef(t *testing.T) {
	s := newSite(t)
	blogAndShop(t, s)
	for _, tt := range []struct {
		refs []string
		want string // names, or part of the error
		code api.Code
	}{
		{nil, "blog_db blog_web shop_web", ""},
		{[]string{"shop_web", "aa", "b3"}, "shop_web blog_db", ""},
		{[]string{"shop_web", "x", "y"}, "no service is called \"x\" (see `orch service ls`)\nno service is called \"y\"", api.CodeNotFound},
		{[]string{"a", "x"}, "give more of the ID\nno service is called", api.CodeInvalid},
		{slices.Repeat([]string{"b3"}, api.MaxNames+1), "at most 1000", api.CodeInvalid},
	} {
		list, err := s.Services.Services(t.Context(), &api.ServicesRequest{Services: tt.refs})
		if tt.code != "" {
			if api.CodeOf(err) != tt.code || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%.40q: %v, want %s: %s", tt.refs, err, tt.code, tt.want)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, svc := range list.Services {
			if svc.Status.Name != svc.Spec.Name {
				t.Errorf("%s has the status of %s", svc.Spec.Name, svc.Status.Name)
			}
			names = append(names, svc.Spec.Name)
		}
		if diff := cmp.Diff(tt.want, strings.Join(names, " ")); diff != "" {
			t.Errorf("%q (-want +got):\n%s", tt.refs, diff)
		}
	}
}

// All named services are removed, or none. The answer warns about services that depend on them.
func TestRemoveServices(t *testing.T) {
	s := newSite(t)
	blogAndShop(t, s)
	waits := spec("blog_jobs")
	waits.DependsOn = []api.Dependency{{Service: "blog_db", Condition: api.DependencyHealthy}}
	must(s.Replica.Commit(t.Context(), []api.Change{{Service: &api.Service{ID: "c4", Stack: "blog", Spec: waits}}}))
	left := func() (names []string) {
		for _, svc := range find.Services(s.Replica.Snapshot(), "") {
			names = append(names, svc.Spec.Name)
		}
		return names
	}
	for refs, code := range map[string]api.Code{"": api.CodeInvalid, "shop_web x": api.CodeNotFound} {
		if _, err := s.Services.RemoveServices(t.Context(), &api.RemoveServicesRequest{Services: strings.Fields(refs)}); api.CodeOf(err) != code {
			t.Errorf("%q: %v, want %s", refs, err, code)
		}
	}
	if len(left()) != 4 {
		t.Fatalf("after refused requests %q are left", left())
	}
	got, err := s.Services.RemoveServices(t.Context(), &api.RemoveServicesRequest{Services: []string{"b3", "blog_db", "shop_web"}})
	if err != nil {
		t.Fatal(err)
	}
	want := &api.RemoveServicesResponse{
		Services: []api.RemovedService{{ID: "b3", Name: "shop_web", Stack: "shop"}, {ID: "aa1", Name: "blog_db", Stack: "blog"}},
		Warnings: []string{"blog_jobs depends on blog_db: its first start and its updates wait until blog_db is deployed again"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"blog_jobs", "blog_web"}, left()); diff != "" {
		t.Errorf("left (-want +got):\n%s", diff)
	}
}

// All named stacks are removed, or none.
func TestRemoveStacks(t *testing.T) {
	s := newSite(t)
	blogAndShop(t, s)
	for refs, code := range map[string]api.Code{"": api.CodeInvalid, "shop x": api.CodeNotFound} {
		if _, err := s.Services.RemoveStacks(t.Context(), &api.RemoveStacksRequest{Stacks: strings.Fields(refs)}); api.CodeOf(err) != code {
			t.Errorf("%q: %v, want %s", refs, err, code)
		}
	}
	got, err := s.Services.RemoveStacks(t.Context(), &api.RemoveStacksRequest{Stacks: []string{"shop", "blog", "shop"}})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(&api.RemoveStacksResponse{Services: []string{"blog_db", "blog_web", "shop_web"}}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if left := s.Replica.Snapshot().Services; len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
