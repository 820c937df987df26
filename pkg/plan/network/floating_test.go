package network

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestPlanHasFloatingAddresses(t *testing.T) {
	var planner Planner
	snap := blog()
	planner.Plan(Input{View: snap, Node: "a"})
	snap = snap.With([]api.Change{
		{Record: &api.Record{Kind: FloatingKind, ID: "2001:db8::10"}}, {Record: &api.Record{Kind: FloatingKind, ID: "192.0.2.10"}},
	})
	got, _ := planner.Plan(Input{View: snap, Node: "a"})
	if want := []netip.Addr{netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("2001:db8::10")}; !slices.Equal(got.Plan.Floating, want) {
		t.Errorf("floating addresses %v, want %v", got.Plan.Floating, want)
	}
}

// Any node may get the next packet to a floating address, so all must choose the same front door.
func TestFrontDoorWithFloatingAddress(t *testing.T) {
	snap := blog()
	snap.Tasks = map[api.TaskID]*api.Task{
		"1": task("1", "web", "a", "10.128.1.1", api.EndpointReady, "front"),
		"2": task("2", "web", "b", "10.128.1.2", api.EndpointReady, "front"),
	}
	door := snap.Services["web"]
	door.Spec.Task.Door, door.Spec.Balance.Local = true, true
	if cmp.Equal(weights(snap, "a"), weights(snap, "b")) {
		t.Error("without a floating address, the nodes do not prefer their own front doors")
	}
	snap = snap.With([]api.Change{{Record: &api.Record{Kind: FloatingKind, ID: "192.0.2.10"}}})
	if diff := cmp.Diff(weights(snap, "a"), weights(snap, "b")); diff != "" {
		t.Errorf("with a floating address (-a +b):\n%s", diff)
	}
}
