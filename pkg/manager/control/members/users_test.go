package members

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestDeployerGainsNoTrustedProxy(t *testing.T) {
	deployer := func(name string, stacks ...string) api.User {
		return api.User{Name: name, Role: api.UserDeployer, Scope: &api.Scope{Stacks: stacks}}
	}
	snap := (&api.Snapshot{}).With([]api.Change{
		{Cluster: &api.Cluster{
			HTTP:  &api.HTTPSettings{TrustedServices: []api.ServiceID{"tunnel"}},
			Users: []api.User{deployer("ci", "shop"), deployer("ops", "tun")},
		}},
		{Service: &api.Service{ID: "tunnel", Stack: "tun"}},
		{Service: &api.Service{ID: "web", Stack: "shop"}},
	})
	for _, tt := range []struct {
		user    api.User
		refused bool
	}{
		{deployer("new", "shop"), false},
		{deployer("new", "tun"), true},
		{deployer("ci", "shop", "tun"), true},
		{deployer("ops", "shop", "tun"), false},
	} {
		if err := checkNewStacks(snap, &tt.user); (err != nil) != tt.refused {
			t.Errorf("%s with %v: %v", tt.user.Name, tt.user.Scope.Stacks, err)
		}
	}
}
