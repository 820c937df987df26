package volume

import (
	"os"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestPhaseOf(t *testing.T) {
	fail := func(m *api.Mirror) { m.Faults = map[api.NodeID]api.MirrorFault{"a": {Why: "no disk"}} }
	for _, c := range []struct {
		want  MirrorPhase
		spare bool
		edit  func(m *api.Mirror, primary *api.Node)
	}{
		{PhaseMirrored, true, func(*api.Mirror, *api.Node) {}},
		{PhaseSingle, false, func(m *api.Mirror, _ *api.Node) { m.Current = false }},
		{PhaseMounting, true, func(m *api.Mirror, _ *api.Node) { m.Mounted = api.MirrorSpec{} }},
		{PhaseMounting, true, func(m *api.Mirror, _ *api.Node) { m.Size *= 2 }},
		{PhaseSwitching, true, func(m *api.Mirror, _ *api.Node) { m.Order = api.MirrorLeave }},
		{PhaseReplacing, true, func(m *api.Mirror, _ *api.Node) { m.Order = api.MirrorUnfold }},
		{PhaseFailed, true, func(m *api.Mirror, _ *api.Node) { fail(m) }},
		{PhaseLost, true, func(m *api.Mirror, n *api.Node) { fail(m); n.State = api.NodeDown }},
		{PhaseLost, false, func(m *api.Mirror, _ *api.Node) { m.Primary.Node, m.Current = "removed", false }},
		{PhaseNew, false, func(m *api.Mirror, n *api.Node) { m.Made, m.Current, n.State = false, false, api.NodeDown }},
		{PhaseEnding, true, func(m *api.Mirror, _ *api.Node) { m.Ending = api.MirrorDelete }},
		{PhaseInDoubt, false, func(m *api.Mirror, _ *api.Node) { m.Cluster, m.Ending = 7, api.MirrorDelete }},
	} {
		snap := &api.Snapshot{Cluster: &api.Cluster{}, Nodes: map[api.NodeID]*api.Node{}}
		for _, id := range []api.NodeID{"a", "b"} {
			snap.Nodes[id] = &api.Node{ID: id, State: api.NodeReady}
		}
		spec := api.MirrorSpec{Volume: "data", Size: 1 << 30}
		m := &api.Mirror{MirrorSpec: spec, Mounted: spec, Made: true, Current: true, Primary: api.MirrorSide{Node: "a"}, Second: api.MirrorSide{Node: "b"}}
		c.edit(m, snap.Nodes["a"])
		if got, spare := PhaseOf(snap, m), HasSpare(snap, m); got != c.want || spare != c.spare {
			t.Errorf("%+v is %s, with a spare: %t; want %s and %t", m, got, spare, c.want, c.spare)
		}
	}
}

func TestPhasesAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../../../docs/maintainers/mirror-rules.md")
	if err != nil {
		t.Fatal(err)
	}
	for phase := range allowedIn {
		row := "| " + string(phase) + " |"
		for action := StartTask; action <= Deploy; action <<= 1 {
			row += map[bool]string{true: " yes |", false: " - |"}[phase.Allows(action)]
		}
		if !strings.Contains(string(text), row) {
			t.Errorf("docs/maintainers/mirror-rules.md does not have\n%s", row)
		}
	}
}
