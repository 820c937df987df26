package swarmapi

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func TestNodeUpdateHasOnlyTheDifferences(t *testing.T) {
	n := &api.Node{ID: "n1", Role: api.RoleWorker, Availability: api.AvailabilityActive, Labels: map[string]string{"a": "1", "b": "2", "c": "3"}}
	spec := func(role swarm.NodeRole, availability swarm.NodeAvailability, labels map[string]string) swarm.NodeSpec {
		return swarm.NodeSpec{Annotations: swarm.Annotations{Labels: labels}, Role: role, Availability: availability}
	}
	for _, tt := range []struct {
		name string
		spec swarm.NodeSpec
		want *api.UpdateNodeRequest // nil: refused
	}{
		{"unchanged", spec("worker", "active", n.Labels), &api.UpdateNodeRequest{Node: "n1", Availability: "active"}},
		{"promoted", spec("manager", "active", n.Labels), &api.UpdateNodeRequest{Node: "n1", Role: "manager"}},
		{"labels", spec("worker", "drain", map[string]string{"a": "1", "b": "", "d": "4"}),
			&api.UpdateNodeRequest{Node: "n1", Availability: "drain", AddLabels: map[string]string{"b": "", "d": "4"}, RemoveLabels: []string{"c"}}},
		{"without a role", spec("", "active", nil), nil},
		{"without an availability", spec("worker", "", nil), nil},
	} {
		got, _ := nodeUpdate(n, &tt.spec)
		expect(t, tt.name, got, tt.want)
	}
}

func TestNodeNameEndsWithItsNode(t *testing.T) {
	o := newObjects(t)
	o.put(api.Change{Node: &api.Node{ID: "n2", Hostname: "two"}})
	o.request(api.DockerChange{Kind: api.KindNode, Action: api.DockerUpdate, Object: "two"}, swarm.NodeSpec{Annotations: swarm.Annotations{Name: "second"}})
	shown, _ := shownNode(o.Snapshot(), o.Snapshot().Nodes["n2"], "")
	expect(t, "the name", shown.Spec.Name, "second")
	o.must(change.RemoveNode{Node: "n2"})
	expect(t, "records", api.SortedKeys(o.Snapshot().Records), []api.RecordKey{"removed node/n2"})
}
