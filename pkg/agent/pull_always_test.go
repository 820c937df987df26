package agent

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A task with pull_policy always starts again without the registry: on its own node, and on one that lacks the image.
func TestHealingNeedsNoRegistry(t *testing.T) {
	t.Parallel()
	f := newFleet(t, "linux/amd64", "amd64", "amd64")
	first, second := f.nodes[0], f.nodes[1]
	set := func(n *fleetNode, availability api.Availability) {
		await(t, "the node is changed", func() bool {
			next := *f.Replica.Snapshot().Nodes[n.ID]
			next.Availability = availability
			_, err := f.Replica.Commit(t.Context(), []api.Change{{Node: &next}})
			return err == nil
		})
	}
	startOn := func(n *fleetNode) {
		await(t, "a task is on "+n.Hostname, func() bool {
			return slices.ContainsFunc(api.Sorted(f.Replica.Snapshot().Tasks), func(t *api.Task) bool { return t.NodeID == n.ID })
		})
		if err := f.get(t.Context(), n); err != nil {
			t.Fatal(err)
		}
	}
	set(first, api.AvailabilityActive)
	set(second, api.AvailabilityPause)
	spec := api.ServiceSpec{Name: "s_app", Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{Image: "app:1"}}
	spec.Restart.Condition = api.RestartAny
	req := &api.DeployRequest{Stack: "s", Services: []api.ServiceSpec{spec}, Pull: map[string]api.Pull{spec.Name: {Policy: api.PullAlways}}}
	must(f.Services.Deploy(rpc.WithCaller(t.Context(), rpc.Caller{Local: true}), req))
	startOn(first)

	f.registry.expired.Store(true)
	startOn(first)
	set(second, api.AvailabilityActive)
	set(first, api.AvailabilityPause)
	await(t, "the task has failed", func() bool {
		failed := *f.taskOn(first)
		failed.Status.State = api.TaskFailed
		_, err := f.Replica.Commit(t.Context(), []api.Change{{Task: &failed}})
		return err == nil
	})
	startOn(second)
	f.check(t, map[string]int{"lookup": 1, "pull amd64": 1}, first, second)
}
