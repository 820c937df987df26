package netrules

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/oversize"
)

func TestWorkerTellsNoCallsOfServicesThatItMayNotRun(t *testing.T) {
	onManagers := func(name string) *api.Service {
		spec := service(name)
		spec.Placement.Constraints = []api.Constraint{{Key: "node.role", Op: api.OpEqual, Value: "manager"}}
		return &api.Service{ID: api.ServiceID(name), Spec: spec}
	}
	worker := &api.Node{ID: "w", Role: api.RoleWorker}
	snap := blog().With([]api.Change{
		{Node: worker}, {Service: onManagers("vault")}, {Service: onManagers("leaving")},
		{Task: &api.Task{ID: "l", ServiceName: "blog_leaving", NodeID: worker.ID}},
	})
	var got []string
	for _, c := range credibleCalls(snap, worker, []api.NetCall{{From: "blog_web"}, {From: "blog_vault"}, {From: "blog_leaving"}}) {
		got = append(got, c.From)
	}
	if diff := cmp.Diff([]string{"blog_web", "blog_leaving"}, got); diff != "" {
		t.Errorf("callers (-want +got):\n%s", diff)
	}
}

// The leader stores the allowed calls.
func TestEachFieldOfACallHasALimit(t *testing.T) {
	snap := blog()
	for field, call := range oversize.Each[api.NetCall]() {
		call.From, call.Refused = "blog_web", "" // the leader stores no other calls
		if excess := oversize.Find(credibleCalls(snap, snap.Nodes["n1"], []api.NetCall{*call})); excess != "" {
			t.Errorf("an oversized %s is kept in %s", field, excess)
		}
	}
}
