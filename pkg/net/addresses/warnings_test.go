package addresses

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func TestARepeatedAddNamesWhatItDrops(t *testing.T) {
	old := &api.FloatingAddress{API: true, Labels: map[string]string{"edge": "yes"}}
	if all, none := dropped(old, &api.FloatingAddress{}), dropped(old, old); len(all) != 2 || len(none) != 0 {
		t.Errorf("without flags: %q; with both: %q", all, none)
	}
}

func TestDrainOfTheLastEligibleNodeWarns(t *testing.T) {
	snap := &api.Snapshot{Cluster: &api.Cluster{Pool: api.DefaultPool}, Nodes: map[api.NodeID]*api.Node{}}
	for _, name := range []string{"n1", "n2"} {
		snap.Nodes[api.NodeID(name)] = &api.Node{
			ID: api.NodeID(name), Hostname: name, State: api.NodeReady, Availability: api.AvailabilityActive, Labels: map[string]string{"edge": name},
		}
	}
	put, err := records.Put(snap, "192.0.2.10", &api.FloatingAddress{Addr: netip.MustParseAddr("192.0.2.10"), Labels: map[string]string{"edge": "n1"}})
	if err != nil {
		t.Fatal(err)
	}
	for node, want := range map[string]bool{"n1": true, "n2": false} {
		plan, err := change.Make(change.Input{Snapshot: snap.With(put), NewID: func() string { return "id" }, Checks: []change.Check{warnStranded}},
			change.UpdateNode{UpdateNodeRequest: &api.UpdateNodeRequest{Node: node, Availability: api.AvailabilityDrain}})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(plan.Describe().Warnings, "\n"); strings.Contains(got, "192.0.2.10") != want {
			t.Errorf("the drain of %s warns %q", node, got)
		}
	}
}
