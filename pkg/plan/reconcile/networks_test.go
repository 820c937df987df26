package reconcile

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A removed network stays while a task is on it, or a service needs it for new tasks or a rollback.
func TestUnusedNetworks(t *testing.T) {
	snap := &api.Snapshot{
		Networks: map[api.NetworkID]*api.Network{"kept": {ID: "kept", Name: "kept"}},
		Services: map[api.ServiceID]*api.Service{
			"a": {ID: "a", Update: &api.UpdateStatus{State: api.UpdateRunning},
				Spec: api.ServiceSpec{Networks: []string{"of the spec"}}, Previous: &api.ServiceSpec{Networks: []string{"of the previous spec"}}},
			"b": {ID: "b", Update: &api.UpdateStatus{State: api.UpdateCompleted}, Previous: &api.ServiceSpec{Networks: []string{"unused"}}},
		},
		Tasks: map[api.TaskID]*api.Task{"t": {ID: "t", Networks: []api.NetworkID{"of a task"}}},
	}
	for _, id := range []api.NetworkID{"of the spec", "of the previous spec", "of a task", "unused"} {
		snap.Networks[id] = &api.Network{ID: id, Name: string(id), Removing: true}
	}
	want := []api.Change{{Network: snap.Networks["unused"], Delete: true}}
	if diff := cmp.Diff(want, unusedNetworks(snap)); diff != "" {
		t.Errorf("removed (-want +got):\n%s", diff)
	}
}
