package routing

import (
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// anyChange returns an object of the first view with one other field, or its deletion.
func anyChange(random *rand.Rand, first *api.Snapshot) api.Change {
	t, svc, node := *oneOf(random, api.Sorted(first.Tasks)...), *oneOf(random, api.Sorted(first.Services)...), *first.Nodes["n2"]
	c := api.Change{Task: &t}
	oneOf(random,
		func() { c.Delete = true },
		func() { t.ServiceID = svc.ID },
		func() { t.NodeID = oneOf[api.NodeID](random, "n1", "n2") },
		func() { t.Endpoint.State = oneOf(random, api.EndpointReady, api.EndpointDraining, api.EndpointGone) },
		func() { c = api.Change{Service: &svc, Delete: random.IntN(2) == 0} },
		func() {
			svc.Spec.HTTP = oneOf(random, nil, []api.HTTPRoute{{Host: string(svc.ID) + ".example.com", Port: 80}})
			c = api.Change{Service: &svc}
		},
		func() {
			node.State = oneOf(random, api.NodeReady, api.NodeDown)
			c = api.Change{Node: &node}
		},
	)()
	return c
}

// After any series of changes, and after a whole view from another manager, the plan is the one from nothing.
func TestPlannerAgreesWithTheWholePlan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	first := doorView()
	view, planner := first, new(Planner)
	var suspects map[api.NodeID]bool
	for step := range 400 {
		switch random.IntN(30) {
		case 0:
			view = doorView()
		case 1:
			suspects = map[api.NodeID]bool{"n2": !suspects["n2"]}
		}
		for range 1 + random.IntN(2) {
			view = view.With([]api.Change{anyChange(random, first)})
		}
		if diff := cmp.Diff(new(Planner).Plan(view, "n1", suspects), planner.Plan(view, "n1", suspects), plain, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("step %d (-new planner +same planner):\n%s", step, diff)
		}
	}
}
