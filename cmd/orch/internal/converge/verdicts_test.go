package converge

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestVerdictWarnings(t *testing.T) {
	w := &stackWatch{Goal: Goal{Updated: map[string]bool{"web": true, "api": true}}}
	judged := func(name string, state api.UpdateState, why string) api.ServiceStatus {
		return api.ServiceStatus{Name: name, Update: &api.UpdateStatus{State: state, Verdict: &api.Verdict{Why: why}}}
	}
	var got []string
	for _, s := range []api.ServiceStatus{
		{Name: "web"}, judged("web", api.UpdateRunning, "slow"), judged("web", api.UpdateRunning, "slow"), judged("web", api.UpdateCompleted, "errors"),
		judged("api", api.UpdatePaused, "errors"), judged("db", api.UpdateCompleted, "of an earlier update"),
	} {
		got = append(got, w.verdictWarnings(&api.StackStatus{Services: []api.ServiceStatus{s}})...)
	}
	const advice = "; `orch service rollback web` returns to the old version"
	if diff := cmp.Diff([]string{"service web: slow" + advice, "service web: errors" + advice}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
