package change

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/ipam"
)

func TestPlanDeploy(t *testing.T) {
	changed := spec("blog_web", 8080)
	changed.Task.Image = "i:2"
	tests := []struct {
		name    string
		req     api.DeployRequest
		changes []string
		actions []api.ServiceChange
		err     string
	}{
		{"an unchanged stack",
			api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_web", 8080)}, Networks: []api.NetworkSpec{{Name: "blog_default"}}},
			nil, []api.ServiceChange{{Name: "blog_web", Action: "unchanged"}}, ""},
		{"a changed service",
			api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{changed}},
			[]string{"put service web"}, []api.ServiceChange{{Name: "blog_web", Action: "updated"}}, ""},
		{"a new service and network",
			api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_web", 8080), spec("blog_db")}, Networks: []api.NetworkSpec{{Name: "blog_back"}}},
			[]string{"put network id1", "put service id2"}, []api.ServiceChange{{Name: "blog_web", Action: "unchanged"}, {Name: "blog_db", Action: "created"}}, ""},
		{"services that the request does not name stay",
			api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_db")}},
			[]string{"put service id1"}, []api.ServiceChange{{Name: "blog_db", Action: "created"}}, ""},
		{"with prune they are removed",
			api.DeployRequest{Stack: "blog", Prune: true, Services: []api.ServiceSpec{spec("blog_db")}},
			[]string{"delete service web", "put service id1"}, []api.ServiceChange{{Name: "blog_web", Action: "removed"}, {Name: "blog_db", Action: "created"}}, ""},
		{"a removed service frees its port",
			api.DeployRequest{Stack: "blog", Prune: true, Services: []api.ServiceSpec{spec("blog_new", 8080)}},
			[]string{"delete service web", "put service id1"}, []api.ServiceChange{{Name: "blog_web", Action: "removed"}, {Name: "blog_new", Action: "created"}}, ""},
		{"a port moves from one service to another",
			api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_proxy", 8080), spec("blog_web")}},
			[]string{"put service id1", "put service web"}, []api.ServiceChange{{Name: "blog_proxy", Action: "created"}, {Name: "blog_web", Action: "updated"}}, ""},
		{"a port of another service",
			api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{spec("shop_web", 8080)}}, nil, nil, "8080/tcp is already published by service blog_web"},
		{"a port twice in one stack",
			api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{spec("shop_a", 81), spec("shop_b", 81)}}, nil, nil, "81/tcp is already published by service shop_a"},
		{"a service of another stack",
			api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{spec("blog_web")}}, nil, nil, `belongs to stack "blog"`},
		{"a missing external network",
			api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{spec("shop_a")}, Networks: []api.NetworkSpec{{Name: "x", External: true}}}, nil, nil, "network x is external but does not exist"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			changes, actions, err := planDeploy(state(), &tt.req, ids(), time.Time{})
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Fatalf("error %v, want %q", err, tt.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tt.changes, describe(changes)); diff != "" {
				t.Errorf("changes (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tt.actions, actions); diff != "" {
				t.Errorf("actions (-want +got):\n%s", diff)
			}
		})
	}
}

// Deploying an unchanged service that failed for good restarts it.
func TestDeployTriesAgain(t *testing.T) {
	once := spec("blog_migrate")
	once.Restart.Condition = api.RestartNone
	twice := spec("blog_migrate")
	twice.Restart = api.RestartPolicy{Condition: api.RestartOnFailure, MaxAttempts: 1}
	for _, tt := range []struct {
		name   string
		spec   api.ServiceSpec
		ended  []api.TaskState
		action string
	}{
		{"it failed", once, []api.TaskState{api.TaskFailed}, "updated"},
		{"it is done", once, []api.TaskState{api.TaskComplete}, "unchanged"},
		{"it runs", once, []api.TaskState{api.TaskRunning}, "unchanged"},
		{"it is restarted anyway", twice, []api.TaskState{api.TaskFailed}, "unchanged"},
		{"it failed too often", twice, []api.TaskState{api.TaskFailed, api.TaskFailed}, "updated"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			changes := []api.Change{{Service: &api.Service{ID: "migrate", Stack: "blog", Spec: tt.spec}}}
			for i, state := range tt.ended {
				changes = append(changes, api.Change{Task: &api.Task{
					ID: api.TaskID(fmt.Sprint(i)), ServiceID: "migrate", Slot: 1, Desired: api.DesiredRun, Status: api.TaskStatus{State: state},
				}})
			}
			next, action, err := planService(knownOf(state().With(changes)), "blog", tt.spec, ids(), time.Time{})
			if err != nil || string(action) != tt.action || (next.Spec.Task.Forced > 0) != (action == "updated") {
				t.Errorf("%s, forced %d times, %v; want %s", action, next.Spec.Task.Forced, err, tt.action)
			}
		})
	}
}

// Deploying an unchanged service resumes its paused update.
func TestDeployResumes(t *testing.T) {
	web := spec("blog_web")
	for was, want := range map[api.UpdateState]api.UpdateState{api.UpdatePaused: api.UpdateRunning, api.RollbackPaused: api.RollbackRunning} {
		old := &api.Service{ID: "web", Stack: "blog", Spec: web, Update: &api.UpdateStatus{State: was}}
		next, action, err := planService(knownOf(state().With([]api.Change{{Service: old}})), "blog", web, ids(), time.Time{})
		if err != nil || action != "resumed" || next.Update.State != want {
			t.Errorf("%s: %s, %s, %v; want %s", was, action, next.Update.State, err, want)
		}
	}
}

// A deploy leaves an update paused whose new tasks have failed their clients, unless the file now tolerates that.
func TestDeployKeepsThePauseAfterErrors(t *testing.T) {
	old := &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web"), Update: &api.UpdateStatus{State: api.UpdatePaused, Verdict: &api.Verdict{Errors: true}}}
	for name, c := range map[string]struct {
		change func(*api.ServiceSpec)
		action api.Action
		want   api.UpdateState
	}{
		"unchanged":             {func(*api.ServiceSpec) {}, api.ActionUnchanged, api.UpdatePaused},
		"more replicas":         {func(s *api.ServiceSpec) { s.Replicas++ }, api.ActionUpdated, api.UpdatePaused},
		"fail_on_errors: false": {func(s *api.ServiceSpec) { s.IgnoreErrors = true }, api.ActionUpdated, api.UpdateRunning},
		"continue":              {func(s *api.ServiceSpec) { s.Update.FailureAction = api.FailureContinue }, api.ActionUpdated, api.UpdateRunning},
		"another version":       {func(s *api.ServiceSpec) { s.Task.Image = "web:fixed" }, api.ActionUpdated, api.UpdateRunning},
	} {
		next := old.Spec
		c.change(&next)
		req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{next}}
		plan, err := Make(Input{Snapshot: state().With([]api.Change{{Service: old}}), Now: t0, NewID: ids()}, Deploy{DeployRequest: req})
		if err != nil {
			t.Fatal(err)
		}
		if got := plan.Outcomes[0]; got.Action != c.action || got.Service.Update.State != c.want {
			t.Errorf("%s: %s and %s, want %s and %s", name, got.Action, got.Service.Update.State, c.action, c.want)
		}
	}
}

func TestDeployOfALaxerRuleResumes(t *testing.T) {
	old := &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web"), Update: &api.UpdateStatus{State: api.UpdatePaused}}
	lax := old.Spec
	lax.Update.FailureAction = api.FailureContinue
	req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{lax}}
	changes, done, err := planDeploy(state().With([]api.Change{{Service: old}}), req, ids(), t0)
	if err != nil {
		t.Fatal(err)
	}
	next, action := changes[0].Service, api.Action(done[0].Action)
	if action != api.ActionUpdated || next.Update.State != api.UpdateRunning || next.Spec.Update != lax.Update {
		t.Errorf("%s, %+v; want a running update with the new rule", action, next)
	}
}

// The rollback of a stack to a release with the same tasks must not give all replicas the canary's version.
func TestRollbackOfSettingsKeepsThePausedCanary(t *testing.T) {
	old := &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web"), Update: &api.UpdateStatus{State: api.UpdatePaused, Canary: true}}
	old.Spec.Canary = &api.Canary{Percent: 5}
	earlier := old.Spec
	earlier.Canary = &api.Canary{Percent: 10}
	req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{earlier}}
	plan, err := Make(Input{Snapshot: state().With([]api.Change{{Service: old}}), Now: t0, NewID: ids()}, Deploy{DeployRequest: req, RollbackTo: 2})
	if err != nil {
		t.Fatal(err)
	}
	if next := plan.Outcomes[0].Service; !next.InCanary() {
		t.Errorf("the update is %+v, want one that waits for its promotion", next.Update)
	}
}

// A deploy assigns all ports in its own entry.
func TestDeployPublishesAtOnce(t *testing.T) {
	req := &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_web", 8081, 0)}}
	changes, _, err := planDeploy(state(), req, ids(), t0)
	if err != nil || len(changes) != 1 {
		t.Fatalf("%v, %v", describe(changes), err)
	}
	want := spec("", 8081, ipam.FirstAutoPort).Ports
	if diff := cmp.Diff(want, changes[0].Service.Ports, comparable); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// The plan visits each service once, so its memory grows with their number, not faster.
func TestDeployGrowsWithTheServices(t *testing.T) {
	cost := func(services int) uint64 {
		req := &api.DeployRequest{Stack: "blog"}
		for i := range services {
			req.Services = append(req.Services, spec(fmt.Sprint("blog_s", i)))
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, _, err := planDeploy(state(), req, ids(), t0); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	cost(10)
	few, many := cost(200), cost(1600)
	if growth := float64(many) / float64(few); growth > 2*8 {
		t.Errorf("8 times as many services need %.0f times as much memory", growth)
	}
}

func knownOf(snap *api.Snapshot) known {
	return (&Plan{in: Input{Snapshot: snap}, after: snap}).known()
}
