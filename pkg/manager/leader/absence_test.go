package leader

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestAbsence(t *testing.T) {
	type changes map[int]api.Absence // by the second
	probed := func(answers func(second int) bool) func(*Tracker, int) {
		return func(tr *Tracker, second int) { tr.Probed("a", answers(second), at(time.Duration(second)*time.Second)) }
	}
	for name, tt := range map[string]struct {
		each func(*Tracker, int)
		want changes
	}{
		"a power cut":           {probed(func(int) bool { return false }), changes{5: api.AbsenceMachine, 180: ""}},
		"a daemon that is away": {probed(func(int) bool { return true }), changes{5: api.AbsenceDaemon, 30: api.AbsenceDaemonLong}},
		"a shutdown":            {probed(func(s int) bool { return s <= 10 }), changes{5: api.AbsenceDaemon, 11: api.AbsenceMachine, 190: ""}},
		"a kernel that returns": {probed(func(s int) bool { return s >= 10 }), changes{5: api.AbsenceMachine, 10: api.AbsenceDaemonLong}},
		"a daemon that fails at each start": {func(tr *Tracker, second int) {
			if now := at(time.Duration(second) * time.Second); second < 10 {
				tr.Probed("a", true, now)
			} else {
				tr.Reported("a", 0, 10, now)
			}
		}, changes{5: api.AbsenceDaemon, 30: api.AbsenceDaemonLong}},
	} {
		snap, tr, got := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady}), NewTracker(), changes{}
		tr.Lead(1, snap.Nodes, at(0))
		tr.Reported("a", 10, 10, at(0))
		for second := 2; second < 300; second++ {
			tt.each(tr, second)
			if planned := tr.Leases(snap, at(time.Duration(second)*time.Second)); len(planned) > 0 {
				snap, got[second] = snap.With(planned), planned[0].Node.Absence
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestNewLeaderKeepsAnAbsence(t *testing.T) {
	for _, absence := range []api.Absence{"", api.AbsenceMachine, api.AbsenceDaemon, api.AbsenceDaemonLong} {
		snap, tr := cluster(map[api.NodeID]api.NodeState{"a": api.NodeDown}), NewTracker()
		snap.Nodes["a"].Absence = absence
		tr.Lead(2, snap.Nodes, at(0))
		before := tr.Leases(snap, at(0))
		tr.Probed("a", snap.Nodes["a"].KernelAnswers(), at(2*time.Second))
		if after := tr.Leases(snap, at(2*time.Second)); len(before)+len(after) > 0 {
			t.Errorf("%q changes: %d times before the first probe, %d times after it", absence, len(before), len(after))
		}
	}
}

func TestNodeThatFallsBehindIsNamed(t *testing.T) {
	snap, tr := cluster(map[api.NodeID]api.NodeState{"a": api.NodeReady}), NewTracker()
	tr.Lead(1, snap.Nodes, at(0))
	for second, acked := range []api.Index{7, 7, 7, 7, 7, 7, 7, 7, 10} {
		now := at(time.Duration(second) * time.Second)
		tr.Reported("a", acked, 10, now)
		want := second == 6 || second == 7
		if behind, named := tr.Behind(snap.Nodes["a"]), len(tr.Unawaited(snap, now)) == 1; behind != want || named != want {
			t.Errorf("after %d s: behind %t, named %t", second, behind, named)
		}
	}
}
