package change

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// New objects get the time of their creation. Services also get the time of a change of their spec.
func TestStamped(t *testing.T) {
	old, now := t0, t0.Add(time.Hour)
	known := &api.Service{ID: "known", Spec: spec("known"), CreatedAt: old, UpdatedAt: old}
	changed := *known
	changed.Spec.Replicas = 7
	snap := &api.Snapshot{
		Services: map[api.ServiceID]*api.Service{"known": known}, Networks: map[api.NetworkID]*api.Network{"known": {}}, Nodes: map[api.NodeID]*api.Node{"known": {}},
	}
	changes := []api.Change{
		{Service: known}, {Service: &changed}, {Service: &api.Service{ID: "new"}}, {Service: known, Delete: true},
		{Network: &api.Network{ID: "known"}}, {Network: &api.Network{ID: "new"}}, {Node: &api.Node{ID: "known"}}, {Node: &api.Node{ID: "new"}}, {File: &api.File{}},
	}
	var got [][]time.Time
	for _, c := range Stamped(snap, changes, now) {
		switch {
		case c.Service != nil:
			got = append(got, []time.Time{c.Service.CreatedAt, c.Service.UpdatedAt})
		case c.Network != nil:
			got = append(got, []time.Time{c.Network.CreatedAt})
		case c.Node != nil:
			got = append(got, []time.Time{c.Node.JoinedAt})
		}
	}
	var none time.Time
	if diff := cmp.Diff([][]time.Time{{old, old}, {old, now}, {now, now}, {old, old}, {none}, {now}, {none}, {now}}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
