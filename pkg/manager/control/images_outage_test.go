package control

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// pulledAlways returns the deploy of blog_web with pull_policy always. version is a variable of its tasks.
func pulledAlways(version string) *api.DeployRequest {
	web := spec("blog_web")
	web.Task.Env = []string{"VERSION=" + version}
	return &api.DeployRequest{
		Stack: "blog", Services: []api.ServiceSpec{web}, Networks: []api.NetworkSpec{{Name: "blog_default"}},
		Resolve: api.ResolveAlways, Pull: map[string]api.Pull{web.Name: {Policy: api.PullAlways}},
	}
}

// afterRegistryLoss returns a manager that has made these deploys, and then no longer reaches the registry.
func afterRegistryLoss(t *testing.T, deploys ...*api.DeployRequest) *peer {
	manager := newGroup(t, 1).leader(t)
	manager.registry.Store(true)
	for _, req := range deploys {
		must(manager.Services.Deploy(onSocket(deadline(t)), req))
	}
	manager.registry.Store(false)
	return manager
}

// With pull_policy always, a deploy that cannot ask the registry changes nothing. Its plan warns of that.
func TestPullAlwaysWithoutRegistry(t *testing.T) {
	t.Parallel()
	manager := afterRegistryLoss(t, pulledAlways("1"))
	before := manager.Replica.Snapshot().ServiceByName("blog_web").Spec

	plan, err := rpc.Do(deadline(t), manager.client, api.CallPlan, &api.PlanRequest{Deploy: pulledAlways("2")})
	if err != nil {
		t.Fatalf("the plan: %v", err)
	}
	if said := strings.Join(plan.Warnings, "\n"); !strings.Contains(said, "`orch deploy` fails unless you give --resolve-image changed") {
		t.Errorf("the plan warns %q", said)
	}

	_, err = rpc.Do(deadline(t), manager.client, api.CallDeploy, pulledAlways("2"))
	if err == nil || !strings.Contains(err.Error(), "--resolve-image changed, which keeps the deployed images") {
		t.Errorf("the deploy: %v", err)
	}
	if diff := cmp.Diff(before, manager.Replica.Snapshot().ServiceByName("blog_web").Spec); diff != "" {
		t.Errorf("the deploy has changed the service (-before +after):\n%s", diff)
	}
}

// The advice works: --resolve-image changed keeps the images of the service and of its pre_start.
func TestResolveChangedWithoutRegistry(t *testing.T) {
	t.Parallel()
	withStep := func(version string) *api.DeployRequest {
		req := pulledAlways(version)
		req.Services[0].Task.Hooks = &api.Hooks{PreStart: []api.InitContainer{{Image: "step:1", Command: []string{"true"}}}}
		return req
	}
	manager := afterRegistryLoss(t, withStep("1"))
	req := withStep("2")
	req.Resolve = api.ResolveChanged
	req.Pull = nil
	if _, err := rpc.Do(deadline(t), manager.client, api.CallDeploy, req); err != nil {
		t.Fatal(err)
	}
	task := manager.Replica.Snapshot().ServiceByName("blog_web").Spec.Task
	want := []any{[]string{"VERSION=2"}, "sha256:1", "sha256:1"}
	if diff := cmp.Diff(want, []any{task.Env, task.Pin.Digest, task.Lifecycle().PreStart[0].Pin.Digest}); diff != "" {
		t.Errorf("variables and digests (-want +got):\n%s", diff)
	}
}

// Other commands need no registry for a service with pull_policy always. They use the deployed image.
func TestCommandsWithoutRegistry(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]write{
		"service rollback": writeOf(api.CallSteer, &api.SteerRequest{Service: "blog_web", Action: api.SteerRollback}),
		"stack rollback":   writeOf(api.CallRollBackStack, &api.RollBackStackRequest{Stack: "blog", To: 1}),
		"restart":          writeOf(api.CallRestart, &api.RestartRequest{Names: []string{"blog_web"}}),
		"scale":            writeOf(api.CallScale, &api.ScaleRequest{Replicas: map[string]int{"blog_web": 3}}),
		"update":           writeOf(api.CallUpdate, &api.UpdateRequest{Service: "blog_web", AddEnv: []string{"A=b"}}),
		"update --image":   writeOf(api.CallUpdate, &api.UpdateRequest{Service: "blog_web", Image: "i:1", Resolve: api.ResolveAlways}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			manager := afterRegistryLoss(t, pulledAlways("1"), pulledAlways("2"))
			if _, err := command.send(deadline(t), manager); err != nil {
				t.Fatal(err)
			}
			for _, svc := range manager.Replica.Snapshot().Services {
				if pin := svc.Spec.Task.Pin; pin.Digest != "sha256:1" {
					t.Errorf("%s is pinned to %+v", svc.Spec.Name, pin)
				}
			}
		})
	}
}

// The tag latest of a registry's image must be fresh in each command that looks it up.
func TestLatestWithoutRegistry(t *testing.T) {
	t.Parallel()
	latest := func(version string) *api.DeployRequest {
		req := pulledAlways(version)
		req.Pull = nil
		req.Services[0].Task.Image = "i:latest"
		return req
	}
	manager := afterRegistryLoss(t, latest("1"))
	before := manager.Replica.Snapshot().ServiceByName("blog_web").Spec
	for name, command := range map[string]write{
		"deploy":         writeOf(api.CallDeploy, latest("2")),
		"update --image": writeOf(api.CallUpdate, &api.UpdateRequest{Service: "blog_web", Image: "i:latest", Resolve: api.ResolveAlways}),
		"run":            writeOf(api.CallRunTask, &api.RunTaskRequest{Run: api.Run{File: latest("2")}, Session: api.Session{What: "run"}}),
	} {
		if _, err := command.send(deadline(t), manager); err == nil || !strings.Contains(err.Error(), "--resolve-image changed") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if diff := cmp.Diff(before, manager.Replica.Snapshot().ServiceByName("blog_web").Spec); diff != "" {
		t.Errorf("the service has changed (-before +after):\n%s", diff)
	}
	if warnings, err := manager.Services.CheckDeploy(deadline(t), latest("2")); err != nil || len(warnings) != 1 {
		t.Errorf("a change through Docker's API: warnings %q: %v", warnings, err)
	}
}
