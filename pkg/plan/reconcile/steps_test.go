package reconcile

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// Each step sees the changes of the previous ones, and the earliest wake-up counts. A service that a step creates
// gets its tasks in the next plan, when it has its version.
func TestSteps(t *testing.T) {
	now := time.Unix(1000, 0)
	create := func(snap *api.Snapshot, now time.Time, _ func() string) ([]api.Change, time.Time) {
		if len(snap.Services) > 0 {
			return nil, time.Time{}
		}
		return []api.Change{{Service: &api.Service{ID: "s", Spec: api.ServiceSpec{Name: "s", Mode: api.ModeReplicated, Replicas: 1}}}}, now.Add(time.Hour)
	}
	watch := func(snap *api.Snapshot, now time.Time, _ func() string) ([]api.Change, time.Time) {
		return nil, now.Add(time.Duration(len(snap.Services)) * time.Minute)
	}
	p := Planner{Steps: []Step{create, watch}}
	in := orchestrator.Input{Snapshot: &api.Snapshot{Cluster: &api.Cluster{Pool: api.DefaultPool}}, Now: now, NewID: func() api.TaskID { return "t" }}
	first := p.Plan(in)
	if len(first.Changes) != 1 || !first.Wake.Equal(now.Add(time.Minute)) {
		t.Fatalf("first plan: %+v", first)
	}
	in.Snapshot = store.After(in.Snapshot, first.Changes)
	if task := in.Snapshot.With(p.Plan(in).Changes).Tasks["t"]; task == nil || task.SpecVersion != in.Snapshot.Services["s"].SpecVersion {
		t.Errorf("the task is %+v", task)
	}
}
