package converge

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestVerdictWarnings(t *testing.T) {
	w := &stackWatch{Goal: GoalOf(0, api.AimChanged, "web", "api")}
	judged := func(name string, state api.UpdateState, why string) api.ServiceStatus {
		return api.ServiceStatus{Name: name, Update: &api.UpdateStatus{State: state, Verdict: &api.Verdict{Why: why}}}
	}
	var got []string
	for _, s := range []api.ServiceStatus{
		{Name: "web"}, judged("web", api.UpdateRunning, "slow"), judged("web", api.UpdateRunning, "slow"), judged("web", api.UpdateCompleted, "errors"),
		judged("api", api.UpdatePaused, "errors"), judged("db", api.UpdateCompleted, "of an earlier update"),
	} {
		got = append(got, w.newWarnings(&api.StackStatus{Services: []api.ServiceStatus{s}, Outcome: &api.Outcome{}})...)
	}
	const advice = "; `orch service rollback web` returns to the old version"
	if diff := cmp.Diff([]string{"service web: slow" + advice, "service web: errors" + advice}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestWarningsNameEachNodeOnce(t *testing.T) {
	w := new(stackWatch)
	status := &api.StackStatus{Unawaited: []string{"n1", "n2"}, NetworkErrors: map[string]string{"n2": "no memory"}, Outcome: &api.Outcome{}}
	want := []string{
		"node n2 cannot apply its network plan, and starts no task (no memory): `orch doctor` says what to do",
		"node n1 does not confirm changes; if it still runs, it may send clients to tasks that have stopped: `orch doctor` says what to do",
	}
	if diff := cmp.Diff(want, append(w.newWarnings(status), w.newWarnings(status)...)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
