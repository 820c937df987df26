package mirrors

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
)

func TestLossOfTheSecondCopy(t *testing.T) {
	constrain := func(op api.ConstraintOp, hostname string) func(*api.ServiceSpec) {
		return func(spec *api.ServiceSpec) {
			spec.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: op, Value: hostname}}
		}
	}
	remount := func(spec *api.ServiceSpec) {
		spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "copied", Target: "/data"}}
	}
	for name, tt := range map[string]struct {
		edit func(*api.ServiceSpec)
		down api.NodeID
		want []api.LapseID
	}{
		"one node is left":               {constrain(api.OpEqual, "a"), "", []api.LapseID{"mirror:data"}},
		"two nodes are left":             {constrain(api.OpNotEqual, "b"), "", nil},
		"one of those is down":           {constrain(api.OpNotEqual, "b"), "c", nil},
		"a plain volume, with the files": {remount, "", []api.LapseID{"mirror:data"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "data")
			if tt.down != "" {
				w.set(func(n *api.Node) { n.State = api.NodeDown }, tt.down)
			}
			for _, want := range [][]api.LapseID{tt.want, nil} { // one confirmation is enough
				plan, err := w.make(change.Func(func(p *change.Plan) error {
					p.Learn(change.Survey{Contents: database.Contents{{Volume: "copied"}: true}})
					next := *p.After().Services["db"]
					tt.edit(&next.Spec)
					p.Put(&next, api.ActionUpdated)
					return nil
				}))
				if err != nil {
					t.Fatal(err)
				}
				if got := api.Unaccepted(plan.Refusal()); !slices.Equal(got, want) {
					t.Errorf("the user must accept %q, want %q", got, want)
				}
				w.commit(plan.Changes, nil)
			}
		})
	}
}
