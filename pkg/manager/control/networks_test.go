package control

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Networks are listed by name, or in the order of the request, with their services.
func TestNetworks(t *testing.T) {
	s := newSite(t)
	web, shop := spec("blog_web"), spec("shop_web")
	web.Networks, shop.Networks = []string{"blog_default", "shared"}, []string{"shared"}
	must(s.Replica.Commit(t.Context(), []api.Change{
		{Network: &api.Network{ID: "b", Name: "blog_default", Stack: "blog", Number: 1}},
		{Network: &api.Network{ID: "a", Name: "shared", Number: 2, Encrypted: true}},
		{Service: &api.Service{ID: "1", Stack: "shop", Spec: shop}},
		{Service: &api.Service{ID: "2", Stack: "blog", Spec: web}},
	}))
	for _, tt := range []struct {
		refs []string
		want string // or part of the error
		code api.Code
	}{
		{nil, "blog_default [blog_web], shared [blog_web shop_web]", ""},
		{[]string{"shared", "b"}, "shared [blog_web shop_web], blog_default [blog_web]", ""},
		{[]string{"shared", "x"}, "no network is called \"x\" (see `orch network ls`)", api.CodeNotFound},
	} {
		list, err := s.Resources.Networks(t.Context(), &api.NetworksRequest{Networks: tt.refs})
		if tt.code != "" {
			if api.CodeOf(err) != tt.code || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%q: %v, want %s: %s", tt.refs, err, tt.code, tt.want)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, n := range list.Networks {
			got = append(got, fmt.Sprint(n.Name, " ", n.UsedBy))
		}
		if diff := cmp.Diff(tt.want, strings.Join(got, ", ")); diff != "" {
			t.Errorf("%q (-want +got):\n%s", tt.refs, diff)
		}
	}
}

// A network that a user creates belongs to no stack. Stacks can use it as external. It can be
// removed once no service uses it.
func TestNetworkCalls(t *testing.T) {
	s := newSite(t)
	ctx := t.Context()
	create := func(spec api.NetworkSpec) error {
		_, err := s.Resources.CreateNetwork(ctx, &api.CreateNetworkRequest{Spec: spec})
		return err
	}
	remove := func(name string) error {
		_, err := s.Resources.RemoveNetwork(ctx, &api.NetworkRequest{Network: name})
		return err
	}
	deploy := func(external bool) error {
		web := spec("blog_web")
		web.Networks = []string{"shared"}
		req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{web}, Networks: []api.NetworkSpec{{Name: "shared", External: external}}, Resolve: api.ResolveNever}
		_, err := s.Services.Deploy(ctx, req)
		return err
	}
	shared := func() api.Network {
		n := *s.Replica.Snapshot().NetworkByName("shared")
		n.ID, n.Meta, n.CreatedAt = "", api.Meta{}, time.Time{}
		return n
	}
	for _, step := range []struct {
		what string
		do   func() error
		err  string // part of the error; empty: none
		want api.Network
	}{
		{"create", func() error { return create(api.NetworkSpec{Name: "shared", Encrypted: true}) }, "", api.Network{Name: "shared", Number: 1, Encrypted: true}},
		{"create it again", func() error { return create(api.NetworkSpec{Name: "shared"}) }, "network shared already exists", api.Network{Name: "shared", Number: 1, Encrypted: true}},
		{"create one without a name", func() error { return create(api.NetworkSpec{}) }, "1 to 255 bytes", api.Network{Name: "shared", Number: 1, Encrypted: true}},
		{"remove", func() error { return remove("shared") }, "", api.Network{Name: "shared", Number: 1, Encrypted: true, Removing: true}},
		{"deploy a stack with it as external, while it is removed", func() error { return deploy(true) }, "orch network create shared", api.Network{Name: "shared", Number: 1, Encrypted: true, Removing: true}},
		{"create it while tasks are still there", func() error { return create(api.NetworkSpec{Name: "shared", Internal: true}) }, "", api.Network{Name: "shared", Number: 1, Internal: true}},
		{"deploy a stack that declares it as its own", func() error { return deploy(false) }, "declare it external", api.Network{Name: "shared", Number: 1, Internal: true}},
		{"deploy a stack with it as external", func() error { return deploy(true) }, "", api.Network{Name: "shared", Number: 1, Internal: true}},
		{"remove it while it is used", func() error { return remove("shared") }, "in use by blog_web", api.Network{Name: "shared", Number: 1, Internal: true}},
		{"remove a stack without a name", func() error {
			_, err := s.Services.RemoveStacks(ctx, &api.RemoveStacksRequest{Stacks: []string{""}})
			return err
		}, "no stack is called", api.Network{Name: "shared", Number: 1, Internal: true}},
		{"remove the stack", func() error {
			_, err := s.Services.RemoveStacks(ctx, &api.RemoveStacksRequest{Stacks: []string{"blog"}})
			return err
		}, "", api.Network{Name: "shared", Number: 1, Internal: true}},
		{"remove it now", func() error { return remove("shared") }, "", api.Network{Name: "shared", Number: 1, Internal: true, Removing: true}},
	} {
		if err := step.do(); (err != nil) != (step.err != "") || err != nil && !strings.Contains(err.Error(), step.err) {
			t.Errorf("%s: %v, want %q", step.what, err, step.err)
		}
		if diff := cmp.Diff(step.want, shared()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.what, diff)
		}
	}
}
