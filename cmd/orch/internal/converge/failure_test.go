package converge

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestFailure(t *testing.T) {
	update := func(state api.UpdateState) *api.UpdateStatus {
		return &api.UpdateStatus{State: state, Message: "exit code 3"}
	}
	of := func(phase api.Phase, part api.OutcomePart) *api.Outcome {
		part.Phase = phase
		return &api.Outcome{Phase: phase, Parts: []api.OutcomePart{part}}
	}
	short := of(api.PhaseIncomplete, api.OutcomePart{Service: "web", Cause: api.CauseNoNode})
	short.Reached = []string{"web"}
	paused := of(api.PhaseFailed, api.OutcomePart{Service: "web", Cause: api.CausePaused})
	paused.Releases = []api.ReleaseUse{{Service: "db", Release: 5}, {Service: "web", Release: 4, Tasks: 2}, {Service: "web", Release: 5, Tasks: 1}}
	returned := of(api.PhaseRolledBack, api.OutcomePart{Service: "web", Cause: api.CauseReturned, Why: "exit code 3\nits output"})
	returned.Note = "the stack has returned to release 4"
	for name, tt := range map[string]struct {
		status api.StackStatus
		want   string
	}{
		"a replica has no node": {
			api.StackStatus{Outcome: short, Services: []api.ServiceStatus{{Name: "web", Desired: 3, UpToDate: 2, Reason: "no suitable node: 1 not ready"}}},
			"does not run:\nweb: 2 of 3 run: no suitable node: 1 not ready\n(it starts as soon as a node is suitable)\n" +
				"the change has reached all running replicas of web",
		},
		"half a release runs": {
			api.StackStatus{Outcome: paused, Services: []api.ServiceStatus{{Name: "web", SpecVersion: 7, Desired: 3, Running: 3, UpToDate: 1, Update: update(api.UpdatePaused)}}},
			"web: the update is paused: exit code 3\n(1 of 3 tasks run the new spec; continue with `orch service resume web`, or revert with `orch stack rollback s`)\n" +
				"release 5 runs in db and web (1 task)\nrelease 4 runs in web (2 tasks)",
		},
		"the stack has returned": {
			api.StackStatus{Outcome: returned},
			"the release was rolled back: web: exit code 3\n  its output\nthe stack has returned to release 4",
		},
		"a migration has failed": {
			api.StackStatus{
				Outcome:  of(api.PhaseFailed, api.OutcomePart{Service: "migrate", Cause: api.CauseMigration, Why: "exit code 3", Awaiting: []string{"new", "old", "web"}}),
				Services: []api.ServiceStatus{{Name: "new"}, {Name: "old", Update: update(api.RollbackRunning)}, {Name: "web", Update: update(api.UpdateRunning)}},
			},
			"migrate failed: exit code 3\n" +
				"(migrate is not repeated: to run it again, deploy again or use `orch restart migrate`\n" +
				"new waits for it\n" +
				"old does not wait for it, and its rollback goes on: see `orch service ps old`\n" +
				"web waits for it and keeps its old version; `orch service rollback web` ends that update)",
		},
	} {
		g := GoalOfDeploy("s", &api.DeployResponse{Index: 7, Services: []api.ServiceChange{{Name: "web", Action: "updated"}, {Name: "db", Action: "updated"}}})
		if diff := cmp.Diff(tt.want, g.failure(&tt.status)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
