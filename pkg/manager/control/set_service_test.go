package control

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A service outside of stacks can be created, changed and removed, and is in no list of stacks.
func TestSetService(t *testing.T) {
	s, ctx := newSite(t), deadline(t)
	must(s.Resources.CreateNetwork(ctx, &api.CreateNetworkRequest{Spec: api.NetworkSpec{Name: "shared"}}))
	must(s.Resources.CreateFile(ctx, &api.CreateFileRequest{Spec: api.FileSpec{Class: api.ClassSecret, Name: "key", Data: []byte("1")}}))
	web := spec("web", 8080)
	web.Networks, web.NetworkAliases = []string{"shared"}, map[string][]string{"shared": {"www"}}
	web.Task.Files = []api.FileRef{{Class: api.ClassSecret, Name: "key", Target: "/run/secrets/key", Mode: 0o444}}
	created := must(s.Services.SetService(ctx, &api.SetServiceRequest{Spec: web, Resolve: api.ResolveNever}))
	entry := func() api.ServiceEntry {
		return must(s.Services.Services(ctx, &api.ServicesRequest{Services: []string{string(created.ID)}})).Services[0]
	}
	got := entry()
	if created.Action != "created" || got.Stack != "" || got.Spec.Task.Files[0].ID == "" || len(got.Ports) != 1 {
		t.Errorf("%+v: %+v", created, got)
	}
	if stacks := must(s.Services.Stacks(ctx, &api.Empty{})); len(stacks.Stacks) != 0 {
		t.Errorf("stacks %+v", stacks.Stacks)
	}

	change := api.SetServiceRequest{Service: created.ID, Was: &got.Spec, Spec: got.Spec, Resolve: api.ResolveNever}
	change.Spec.Replicas = 5
	if res := must(s.Services.SetService(ctx, &change)); res.Action != "updated" || entry().Spec.Replicas != 5 || entry().Deployed != nil {
		t.Errorf("%+v", res)
	}
	same := api.SetServiceRequest{Service: created.ID, Was: &change.Spec, Spec: change.Spec, Resolve: api.ResolveNever}
	if res := must(s.Services.SetService(ctx, &same)); res.Action != "unchanged" {
		t.Errorf("%+v", res)
	}

	renamed, noNetwork, noFile := same, same, same
	renamed.Spec.Name, noNetwork.Spec.Networks, noNetwork.Spec.NetworkAliases = "other", []string{"nowhere"}, nil
	noFile.Spec.Task.Files = []api.FileRef{{Class: api.ClassSecret, Name: "none", Target: "/x"}}
	taken := spec("other", 8080)
	for name, bad := range map[string]struct {
		req  api.SetServiceRequest
		code api.Code
	}{
		"a change of an old spec": {change, api.CodeConflict},
		"a name that exists":      {api.SetServiceRequest{Spec: web, Resolve: api.ResolveNever}, api.CodeConflict},
		"a port that is taken":    {api.SetServiceRequest{Spec: taken, Resolve: api.ResolveNever}, api.CodeConflict},
		"another name":            {renamed, api.CodeInvalid},
		"an unknown network":      {noNetwork, api.CodeNotFound},
		"an unknown secret":       {noFile, api.CodeNotFound},
		"no base":                 {api.SetServiceRequest{Service: created.ID, Spec: change.Spec}, api.CodeInvalid},
	} {
		if _, err := s.Services.SetService(ctx, &bad.req); api.CodeOf(err) != bad.code {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := s.Services.RemoveStacks(ctx, &api.RemoveStacksRequest{Stacks: []string{""}}); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("the stack without a name: %v", err)
	}
	must(s.Services.RemoveServices(ctx, &api.RemoveServicesRequest{Services: []string{"web"}}))
}
