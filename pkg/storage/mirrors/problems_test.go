package mirrors

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// reports changes the status of the mirror "data", as its primary does.
func (w *world) reports(edit func(*volume.MirrorStatus)) {
	w.Helper()
	m := w.mirror("data")
	status := volume.StatusOf(w.snap, m)
	edit(&status)
	if refusal := w.propose("data", m.Primary.Node, volume.Proposal{Kind: volume.Report, Status: status}); refusal != "" {
		w.Fatal(refusal)
	}
}

// explains checks what `orch why` adds for the service, its task and the two nodes with copies, and that node c gets nothing.
func (w *world) explains(text string) {
	w.Helper()
	got := map[string][]string{}
	for _, id := range []string{"db", "task", "a", "b", "c"} {
		why := &api.Why{ID: id}
		explain(w.snap, w.now, why)
		got[id] = why.Reasons
	}
	if diff := cmp.Diff(map[string][]string{"db": {text}, "task": {text}, "a": {text}, "b": {text}, "c": nil}, got); diff != "" {
		w.Errorf("the reasons (-want +got):\n%s", diff)
	}
}

func (w *world) measures(copies, filled, used, size float64) {
	w.Helper()
	all, err := gauges(w.snap, w.now)
	got := map[string]float64{}
	for _, g := range all {
		got[g.Name] = g.Value
	}
	want := map[string]float64{"mirror_current_copies": copies, "mirror_filled_ratio": filled, "mirror_used_bytes": used, "mirror_size_bytes": size}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		w.Errorf("%v; the gauges (-want +got):\n%s", err, diff)
	}
}

func TestResyncShowsItsProgress(t *testing.T) {
	const used, total = 100 << 20, 960 << 20
	w := newWorld(t, "data")
	w.explains("volume data is mirrored: its primary is on a, and a current copy on b")
	w.does("data", "a", volume.GoAlone)
	w.reports(func(s *volume.MirrorStatus) { s.Filled, s.Used, s.Total = 40, used, total })
	w.tells("mirror-single", "being filled on b (40%)")
	w.explains("volume data is mirrored, and its only current copy is on a: the second is being filled on b (40%). To go on, wait, and keep a running until then")
	w.measures(1, 0.4, used, total)

	w.does("data", "a", volume.GoAlone) // the next join begins anew
	w.tells("being filled on b (0%)")
	w.measures(1, 0, used, total)

	w.does("data", "a", volume.EndJoin)
	w.tells()
	w.measures(2, 1, used, total)
}

func TestFillingBeginsAt85Percent(t *testing.T) {
	w := newWorld(t, "data")
	w.reports(func(s *volume.MirrorStatus) { s.Used, s.Total = 849<<20, 1000<<20 })
	w.tells()
	w.reports(func(s *volume.MirrorStatus) { s.Used = 850 << 20 })
	w.explains("volume data is mirrored, and it is 85% full: 850 MiB of 1.0 GiB. To go on, raise x-orch.size in the compose file and deploy, or delete files")
}

func TestFailedGrowthIsAProblem(t *testing.T) {
	w := newWorld(t, "data")
	w.reports(func(s *volume.MirrorStatus) { s.Total = 256 << 20 })
	w.does("data", "a", volume.Mount)
	if all := problems(w.snap, w.now); len(all) != 1 || all[0].Code != api.ProblemMirrorSingle {
		t.Errorf("the report is from before the mount, but the problems are %+v", all)
	}
	w.does("data", "a", volume.EndJoin)
	w.tells("volume-filling", "could not grow to 1.0 GiB on a")
	w.reports(func(s *volume.MirrorStatus) { s.Total = 960 << 20 })
	w.tells()
}

func TestObstacleIsNamedDuringAnOrder(t *testing.T) {
	w := newWorld(t, "data")
	w.reports(func(s *volume.MirrorStatus) { s.Obstacle = "container shell uses the volume" })
	w.tells()
	w.set(drained, "a")
	w.tells("mirror-down", "its tasks are stopped for a change on a, but container shell uses the volume")
}

// A mirror that was made anew after the saved state has another ID, so its nodes show no copy.
func TestRestoredStateWithoutACopy(t *testing.T) {
	w := newWorld(t, "data")
	w.recoverWithout()
	for _, id := range []api.NodeID{"a", "b", "c"} {
		w.shows(id, api.MirrorCopy{})
	}
	w.has("data", "in doubt")
	w.tells("mirror-down", "another machine may have its newest copy", "`orch volume restore data`", "`orch volume forget data`", "`orch volume use data --content NAME`")
}

// docs/metrics.md lists each metric with its labels and help text.
func TestGaugesAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../../../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, "data")
	if unreported, _ := gauges(w.snap, w.now); len(unreported) != 2 {
		t.Errorf("before the primary's report, the sizes must be missing: %+v", unreported)
	}
	w.propose("data", "a", volume.Proposal{Kind: volume.Report, Status: volume.MirrorStatus{Used: 900 << 20, Total: 960 << 20}})
	all, err := gauges(w.snap, w.now)
	if err != nil || len(all) != strings.Count(string(text), "| `orch_mirror_") {
		t.Errorf("docs/metrics.md lists other metrics than %+v: %v", all, err)
	}
	for _, g := range all {
		labels := strings.Join(slices.Sorted(maps.Keys(g.Labels)), ", ")
		if row := "| `orch_" + g.Name + "` | " + labels + " | " + g.Help + " |"; !strings.Contains(string(text), row) {
			t.Errorf("docs/metrics.md does not have\n%s", row)
		}
	}
}

// A mirror that is made anew counts its epochs from 1 again, so a report about the previous mirror could pass as its own.
func TestNewMirrorHasNoOldStatus(t *testing.T) {
	w := newWorld(t, "data")
	w.reports(func(s *volume.MirrorStatus) { s.Filled, s.Used, s.Total = 90, 900<<20, 960<<20 })
	w.commit(api.Mirrors.Put(w.snap, "data", &api.Mirror{MirrorSpec: w.mirror("data").MirrorSpec}))
	w.lead()
	if got := volume.StatusOf(w.snap, w.mirror("data")); got != (volume.MirrorStatus{}) {
		t.Errorf("the status is %+v", got)
	}
}
