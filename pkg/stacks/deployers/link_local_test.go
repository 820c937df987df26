package deployers

import (
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/network"
)

func TestConfinedStacks(t *testing.T) {
	deployer := func(stack string, grants ...api.Grant) api.User {
		return api.User{Scope: &api.Scope{Stacks: []string{stack}, Grants: grants}}
	}
	const granted = api.Grant(api.GrantLinkLocal)
	if err := granted.Validate(); err != nil {
		t.Fatal(err)
	}
	snap := state()
	for _, step := range []struct {
		name   string
		users  []api.User
		deploy *change.Deploy
		want   []string
	}{
		{"only an admin", []api.User{{Role: api.UserAdmin}}, nil, nil},
		{"deployers", []api.User{deployer("shop", "network=*"), deployer("new")}, nil, []string{"new", "shop"}},
		{"the grant, and a stack that never was", []api.User{deployer("shop", granted)}, nil, nil},
		{"a second deployer without it", []api.User{deployer("shop"), deployer("shop", granted)}, nil, []string{"shop"}},
		{"a deploy", []api.User{deployer("shop")}, &change.Deploy{}, []string{"shop"}},
		{"the deployer is removed", nil, nil, []string{"shop"}},
		{"an admin's rollback", nil, &change.Deploy{RollbackTo: 1}, []string{"shop"}},
		{"an admin's deploy", nil, &change.Deploy{}, nil},
	} {
		snap = snap.With([]api.Change{{Cluster: &api.Cluster{Users: step.users}}})
		if step.deploy != nil {
			step.deploy.DeployRequest = &api.DeployRequest{Stack: "shop"}
			plan, err := change.Make(change.Input{Snapshot: snap, Checks: []change.Check{New().Check}}, *step.deploy)
			if err != nil {
				t.Fatal(err)
			}
			snap = snap.With(plan.Changes)
		} else {
			changes, _ := New().Plan(snap, time.Time{}, nil)
			for _, c := range changes {
				c.Record.Meta.Modified = 1 // as the store does
			}
			snap = snap.With(changes)
		}
		if got := api.SortedKeys(network.ConfinedStacks.Encoded(snap)); !slices.Equal(got, step.want) {
			t.Errorf("%s: confined are %q, want %q", step.name, got, step.want)
		}
		if changes, _ := New().Plan(snap, time.Time{}, nil); len(changes) > 0 {
			t.Errorf("%s: the leader plans %d more changes", step.name, len(changes))
		}
	}
}
