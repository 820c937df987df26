package network

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestConfinedTasks(t *testing.T) {
	view := blog()
	view.Tasks["w1"].Stack, view.Tasks["w2"].Stack, view.Tasks["w6"].Stack = "blog", "blog", "blog"
	view.Tasks["w5"].Spec.Attended = &api.Attended{Stack: "blog"}
	view.Tasks["d1"].Stack = "admins"
	links := map[api.TaskID]int{"w1": 1, "w6": 6, "d1": 7, "lost": 9}
	if diff := cmp.Diff(api.PlanRules{}, Plan(view, "a", nil, links).Rules); diff != "" {
		t.Errorf("without a confined stack (-want +got):\n%s", diff)
	}
	rules := Plan(view.With([]api.Change{{Record: &api.Record{Kind: ConfinedStacks.Name, ID: "blog"}}}), "a", nil, links).Rules
	if want := []netip.Addr{ip("10.128.0.12"), ip("10.128.0.15")}; !slices.Equal(rules.Confined, want) {
		t.Errorf("confined are %v, want %v", rules.Confined, want)
	}
	if !anyContains(rules.Metadata, ip("169.254.169.254")) || !anyContains(rules.Metadata, ip("fd00:ec2::254")) {
		t.Errorf("the closed ranges are %v", rules.Metadata)
	}
	if want := []int{9, 6}; !slices.Equal(rules.Sealed, want) {
		t.Errorf("sealed are %v, want %v", rules.Sealed, want)
	}
}
