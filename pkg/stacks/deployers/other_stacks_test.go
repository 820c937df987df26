package deployers

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/rpc"
)

// ci.md: service=NAME allows forward_auth, links and aliases. A dependency on a job runs that job.
func TestServiceGrantRunsNoJobOfAnotherStack(t *testing.T) {
	purge := specOf("blog_purge")
	purge.Mode, purge.Job = api.ModeReplicatedJob, &api.JobSpec{NoManual: true}
	j := judgeWith("service=blog_*")
	j.snap = j.snap.With([]api.Change{{Service: &api.Service{ID: "blog_purge", Stack: "blog", Spec: purge}}})
	own := specOf("shop_job")
	own.Mode, own.Job = api.ModeReplicatedJob, &api.JobSpec{}
	own.DependsOn = []api.Dependency{{Service: "blog_purge", Condition: api.DependencyCompleted}}
	if j.deploy(&api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{own}}); j.err() == nil {
		t.Error("the deploy is accepted: each run of shop_job first runs blog_purge, which has manual: false")
	}
}

// The other stack's task waits for the memory that the deployer's task has.
func TestPlanHasNoOtherStack(t *testing.T) {
	st, ids, now := store.New(), 0, time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	newID := func() string { ids++; return fmt.Sprintf("id%06d", ids) }
	commit := func(changes ...api.Change) {
		entry, err := store.Encode(changes)
		if refused := st.Apply(st.Index()+1, entry); err != nil || refused != nil {
			t.Fatal(err, refused)
		}
	}
	commit(api.Change{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool}}, api.Change{Node: &api.Node{
		ID: "n1", Hostname: "n1", Role: api.RoleManager, State: api.NodeReady, Availability: api.AvailabilityActive,
		Addr: netip.MustParseAddr("192.0.2.1"), Info: api.NodeInfo{EngineVersion: "28", MemoryBytes: 1 << 30},
	}})
	for _, stack := range []string{"shop", "payroll"} {
		spec := specOf(stack + "_db")
		spec.Task.Reservations.MemoryBytes = 800 << 20
		spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: stack + "_data", Target: "/data"}}
		commit(api.Change{Service: &api.Service{ID: api.ServiceID(newID()), Stack: stack, Spec: spec}})
		for range 3 {
			commit(new(reconcile.Planner).Plan(orchestrator.Input{
				Snapshot: st.Snapshot(), Now: now, Acked: st.Index(), Fenced: func(api.NodeID) bool { return true }, NewID: func() api.TaskID { return api.TaskID(newID()) },
			}).Changes...)
		}
	}
	plan, err := change.Make(change.Input{Snapshot: st.Snapshot(), Now: now, NewID: newID}, change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := json.Marshal(plan.Describe()); !strings.Contains(string(text), "payroll") {
		t.Fatalf("an admin's plan lacks the other stack: %s", text)
	}
	caller := &limits{manager: &feature.Manager{Replica: &leader.Replica{Store: st}}, user: judgeWith().user}
	feature.LimitForecast(rpc.WithGuard(t.Context(), caller), plan)
	res := plan.Describe()
	if text, _ := json.Marshal(res); strings.Contains(string(text), "payroll") || len(res.Steps) != 1 {
		t.Errorf("the plan of `orch stack rm shop`: %s", text)
	}
}
