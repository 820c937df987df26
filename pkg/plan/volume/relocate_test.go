package volume

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestPlanHomes(t *testing.T) {
	snap := &api.Snapshot{
		Index:   9,
		Nodes:   map[api.NodeID]*api.Node{"a": {ID: "a", Hostname: "n1"}, "b": {ID: "b", Hostname: "n2"}},
		Cluster: &api.Cluster{Volumes: []api.VolumeCopy{{Volume: "data", Node: "a", Hostname: "n1", Slot: 1, Used: 5}}},
	}
	changes, err := PlanHomes(snap, []api.VolumeHome{{Volume: "data", Slot: 1, Node: "b"}, {Volume: "data", Slot: 2, Node: "a"}})
	if err != nil {
		t.Fatal(err)
	}
	want := []api.VolumeCopy{
		{Volume: "data", Node: "a", Hostname: "n1", Slot: 1, Used: 9, Abandoned: true},
		{Volume: "data", Node: "a", Hostname: "n1", Slot: 2, Used: 9},
		{Volume: "data", Node: "b", Hostname: "n2", Slot: 1, Used: 9},
	}
	if diff := cmp.Diff(want, snap.With(changes).Cluster.Volumes); diff != "" {
		t.Error(diff)
	}
	if _, err := PlanHomes(snap, []api.VolumeHome{{Volume: "data", Slot: 1, Node: "gone"}}); api.CodeOf(err) != api.CodeInvalid {
		t.Errorf("an unknown node: %v", err)
	}
}
