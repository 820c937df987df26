package progress

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Each case has the statuses of a leader of 0.6.0, a minute apart.
func TestLeaderOf06(t *testing.T) {
	const web = `"name": "web", "specVersion": 7, "desired": 2`
	const runs = `{` + web + `, "converged": true, "unrouted": true}`
	for name, tt := range map[string]struct {
		aim      api.Aim
		statuses []string
		want     []string
	}{
		"an update": {api.AimChanged,
			[]string{`{` + web + `, "update": {"state": "updating"}}`, `{` + web + `, "converged": true, "watched": 1}`, runs},
			[]string{"under-way", "under-way", "done"}},
		"a rollback after a failure": {api.AimChanged,
			[]string{`{"name": "web", "specVersion": 8, "update": {"state": "rolling back"}}`, `{"name": "web", "specVersion": 8, "converged": true, "update": {"state": "rolled back"}}`},
			[]string{"rolled-back, busy", "rolled-back, undone"}},
		"a replica has no node": {api.AimChanged,
			[]string{`{` + web + `, "running": 1, "unplaceable": true, "update": {"state": "updating"}}`, `{` + web + `, "running": 1, "unplaceable": true}`},
			[]string{"under-way", "incomplete, no-node"}},
		"a failed deploy is repeated": {api.AimUnchanged,
			[]string{`{"name": "web", "failures": 3}`, `{"name": "web", "failures": 4}`}, []string{"under-way", "failed, crashes"}},
		"a later update of a service that the deploy has not changed": {api.AimUnchanged,
			[]string{`{"name": "web", "specVersion": 8, "update": {"state": "updating"}}`, `{"name": "web", "specVersion": 8, "converged": true}`},
			[]string{"done, busy", "done"}},
		"a scale beside a paused update": {api.AimScaled,
			[]string{`{` + web + `, "steady": false, "update": {"state": "paused"}}`, `{` + web + `, "steady": true, "update": {"state": "paused"}}`},
			[]string{"under-way", "done"}},
		"a step has failed": {api.AimChanged,
			[]string{`{` + web + `, "steady": true, "update": {"state": "updating"}}, {"name": "` + api.StepName("web", 1) + `", "gaveUp": true}`}, []string{"failed, gave-up"}},
		"the front door starts": {api.AimChanged,
			[]string{`{` + web + `, "converged": true}, {"name": "orch-http", "desired": 1}`, runs + `, {"name": "orch-http", "desired": 1}`},
			[]string{"under-way", "done"}},
		"the service is removed": {api.AimChanged, []string{`{"name": "orch-http", "converged": true}`}, []string{"replaced, removed"}},
	} {
		w := &Watch06{Change: Change{Goal: api.Goal{Index: 7, Services: map[string]api.Aim{"web": tt.aim}}, At: t0}}
		var got []string
		for i, services := range tt.statuses {
			var status api.StackStatus
			if err := json.Unmarshal([]byte(`{"index": 8, "acked": 8, "services": [`+services+`]}`), &status); err != nil {
				t.Fatal(err)
			}
			got = append(got, words(w.Of(&status, t0.Add(time.Duration(i)*time.Minute)).Outcome))
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// A new leader does not know of any acknowledgement yet.
func TestAwaitsEveryNode(t *testing.T) {
	for acked, want := range map[api.Index]string{0: "done, busy", 6: "done, busy", 7: "done"} {
		w := &Watch06{Change: Change{Goal: api.Goal{Index: 7}}}
		if got := words(w.Of(&api.StackStatus{Index: 8, Acked: &acked}, t0).Outcome); got != want {
			t.Errorf("all nodes have %d: %s, want %s", acked, got, want)
		}
	}
}
