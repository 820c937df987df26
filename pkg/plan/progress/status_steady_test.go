package progress

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// `orch service scale` succeeds beside a paused update once the service is steady.
func TestSteadyBesidePausedUpdate(t *testing.T) {
	const old, current = 4, 5
	task := func(slot int, version api.Index, state api.TaskState) *api.Task {
		t := &api.Task{
			ID: api.TaskID(fmt.Sprint(slot, "-", version)), ServiceID: "web", ServiceName: "blog_web", Slot: slot,
			Desired: api.DesiredRun, SpecVersion: version, Status: api.TaskStatus{State: state},
		}
		if state == api.TaskRunning {
			t.Endpoint.State = api.EndpointReady
		}
		return t
	}
	for name, tt := range map[string]struct {
		tasks []*api.Task
		want  bool
	}{
		"both versions serve":                {[]*api.Task{task(1, current, api.TaskRunning), task(2, old, api.TaskRunning)}, true},
		"errors of clients have paused it":   {[]*api.Task{task(1, current, api.TaskRunning), task(2, current, api.TaskRunning)}, true},
		"a new task hangs beside an old one": {[]*api.Task{task(1, current, api.TaskStarting), task(1, old, api.TaskRunning), task(2, old, api.TaskRunning)}, true},
		"an added replica starts":            {[]*api.Task{task(1, old, api.TaskRunning), task(2, old, api.TaskStarting)}, false},
		"a new task hangs alone":             {[]*api.Task{task(1, current, api.TaskStarting), task(2, old, api.TaskRunning)}, false},
	} {
		snap := state(tt.tasks...)
		svc := snap.Services["web"]
		svc.Update = &api.UpdateStatus{State: api.UpdatePaused, Message: "failed"}
		report := Of(NewView(snap, 7, t0), Change{Goal: api.Goal{Index: 7, Services: map[string]api.Aim{"blog_web": api.AimScaled}}, At: t0})
		if isDone := report.Phase == api.PhaseDone; isDone != tt.want {
			t.Errorf("%s: the phase is %s", name, report.Phase)
		}
	}
}

// No second task starts beside a singleton, so a command must not wait for one.
func TestHeldAtOne(t *testing.T) {
	for _, isSingleton := range []bool{true, false} {
		snap := state()
		svc := snap.Services["web"]
		svc.Update = &api.UpdateStatus{State: api.UpdatePaused, Message: "failed"}
		old := &api.Task{
			ID: "old", ServiceID: "web", Slot: 1, Desired: api.DesiredRun, SpecVersion: svc.SpecVersion - 1,
			Spec: api.TaskSpec{Singleton: isSingleton}, Status: api.TaskStatus{State: api.TaskRunning},
		}
		snap.Tasks[old.ID] = old
		report := Of(NewView(snap, 7, t0), Change{Goal: api.Goal{Index: 7, Services: map[string]api.Aim{"blog_web": api.AimScaled}}, At: t0})
		if isHeld := report.Phase == api.PhaseHeld && report.Parts[0].Cause == api.CauseSingleton; isHeld != isSingleton {
			t.Errorf("singleton: %v, but the outcome is %+v", isSingleton, report.Outcome)
		}
	}
}

func BenchmarkStatusWithoutNodes(b *testing.B) {
	snap := state()
	svc := snap.Services["web"]
	svc.Spec.Replicas = 20_000
	var tasks []*api.Task
	for i := range svc.Spec.Replicas {
		tasks = append(tasks, &api.Task{
			ID: api.TaskID(fmt.Sprint(i)), ServiceID: "web", Slot: i + 1, Desired: api.DesiredRun, SpecVersion: svc.SpecVersion,
			Status: api.TaskStatus{State: api.TaskPending}, Reason: api.ReasonNoNode.Text("3 are full"),
		})
	}
	snap.Tasks = state(tasks...).Tasks
	for b.Loop() {
		NewView(snap, 7, t0).Status(svc)
	}
}
