package control

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Each way to scale a service keeps its sidecars in step, and none leaves one with more replicas.
func TestScaleWithSidecars(t *testing.T) {
	s, ctx := newSite(t), deadline(t)
	node := *api.Sorted(s.Replica.Snapshot().Nodes)[0]
	changes := []api.Change{{Node: &node}}
	for name, replicas := range map[string]int{"vpn": 3, "all": 3, "few": 1, "other": 3, "run": 1} {
		svc := &api.Service{ID: api.ServiceID(name), Spec: spec("app_" + name)}
		svc.Spec.Replicas = replicas
		if name != "vpn" && name != "other" {
			svc.Spec.EndpointMode, svc.Spec.Task.NetworkMode = api.EndpointNone, api.NetworkOf("app_vpn")
		}
		if name == "run" {
			svc.Spec.Mode, svc.Spec.Task.Attended = api.ModeReplicatedJob, &api.Attended{}
		}
		changes = append(changes, api.Change{Service: svc})
	}
	must(s.Replica.Commit(ctx, changes))

	scale := func(replicas map[string]int) error {
		_, err := s.Services.Scale(ctx, &api.ScaleRequest{Replicas: replicas})
		return err
	}
	update := func(id api.ServiceID, n int) error {
		_, err := s.Services.Update(ctx, &api.UpdateRequest{Service: string(id), Replicas: &n})
		return err
	}
	set := func(id api.ServiceID, n int) error {
		was := must(s.Services.Services(ctx, &api.ServicesRequest{Services: []string{string(id)}})).Services[0].Spec
		next := was
		next.Replicas = n
		_, err := s.Services.SetService(ctx, &api.SetServiceRequest{Service: id, Was: &was, Spec: next, Resolve: api.ResolveNever})
		return err
	}
	for _, step := range []struct {
		what     string
		do       func() error
		refused  bool
		all, few int // replicas after it
	}{
		{"scale the owner up", func() error { return scale(map[string]int{"app_vpn": 4}) }, false, 4, 1},
		{"scale the owner, and a sidecar by its ID", func() error { return scale(map[string]int{"app_vpn": 5, "all": 4}) }, false, 4, 1},
		{"scale a sidecar beyond its owner", func() error { return scale(map[string]int{"app_few": 6}) }, true, 4, 1},
		{"scale the owner below a sidecar", func() error { return scale(map[string]int{"app_vpn": 3, "app_all": 4}) }, true, 4, 1},
		{"scale the owner below a sidecar that is not named", func() error { return scale(map[string]int{"app_vpn": 3}) }, false, 3, 1},
		{"update the owner", func() error { return update("vpn", 2) }, false, 2, 1},
		{"update a sidecar", func() error { return update("few", 2) }, false, 2, 2},
		{"update a sidecar beyond its owner", func() error { return update("few", 3) }, true, 2, 2},
		{"set the owner", func() error { return set("vpn", 3) }, false, 3, 3},
		{"set a sidecar", func() error { return set("few", 1) }, false, 3, 1},
		{"set a sidecar beyond its owner", func() error { return set("few", 4) }, true, 3, 1},
		{"set the owner to none", func() error { return set("vpn", 0) }, false, 0, 0},
	} {
		err := step.do()
		if refused := api.CodeOf(err) == api.CodeInvalid && strings.Contains(err.Error(), "service scale app_vpn="); refused != step.refused || !refused && err != nil {
			t.Errorf("%s: %v", step.what, err)
		}
		got := map[api.ServiceID]int{}
		for id, svc := range s.Replica.Snapshot().Services {
			got[id] = svc.Spec.Replicas
		}
		delete(got, "vpn")
		if diff := cmp.Diff(map[api.ServiceID]int{"all": step.all, "few": step.few, "other": 3, "run": 1}, got); diff != "" {
			t.Errorf("%s: replicas (-want +got):\n%s", step.what, diff)
		}
	}
}
