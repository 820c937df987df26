package change_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// migrating is a cluster whose jobs end. Those with the image "web:bad" fail.
type migrating struct {
	*cluster
	starts []string
}

func newMigrating(t *testing.T) *migrating {
	c := &migrating{cluster: newCluster(t, 2, 1)}
	c.broken, c.until = "web:bad", c.now.Add(5*time.Minute)
	c.started = func(t *api.Task) {
		c.starts = append(c.starts, strings.Join(append([]string{strings.TrimPrefix(t.ServiceName, "shop_"), t.Spec.Image}, t.Spec.Env...), " "))
	}
	return c
}

// expect makes an edit, and compares the containers that start.
func (c *migrating) expect(what string, edit change.Edit, want ...string) {
	c.t.Helper()
	c.starts = nil
	c.do(edit)
	for {
		tasks := api.Sorted(c.snap().Tasks)
		i := slices.IndexFunc(tasks, func(t *api.Task) bool {
			return t.Status.State == api.TaskRunning && c.snap().Services[t.ServiceID].Spec.Mode.Job()
		})
		if i < 0 {
			break
		}
		c.report(tasks[i], api.TaskStatus{State: api.TaskComplete})
		c.settle()
	}
	if diff := cmp.Diff(want, c.starts); diff != "" {
		c.t.Fatalf("%s started (-want +got):\n%s", what, diff)
	}
}

func (c *migrating) services() (names []string) {
	for _, svc := range c.snap().Services {
		names = append(names, svc.Spec.Name)
	}
	slices.Sort(names)
	return names
}

func (c *migrating) web(image, more string) change.Edit {
	return c.file(fmt.Sprintf(`services: {web: {image: %q, deploy: {update_config: {order: stop-first}}, %s}}`, image, more))
}

const twoSteps = "pre_start: [{command: migrate}, {image: 'tool:1', environment: {A: own}}]"

func TestPreStartRunsOnceForEachVersion(t *testing.T) {
	c := newMigrating(t)
	c.expect("the first deploy", c.web("web:1", twoSteps), "web-pre-start-1 web:1", "web-pre-start-2 tool:1 A=own", "web web:1")
	c.expect("the same file", c.web("web:1", twoSteps))
	c.expect("a restart", change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_web"}}}, "web web:1")
	c.expect("a new image", c.web("web:2", twoSteps), "web-pre-start-1 web:2", "web-pre-start-2 tool:1 A=own", "web web:2")
	c.expect("an update by hand", change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_web", Image: "web:3", AddEnv: []string{"A=1"}}},
		"web-pre-start-1 web:3 A=1", "web-pre-start-2 tool:1 A=own", "web web:3 A=1")
	c.expect("a rollback", change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}}, "web web:2")
	c.expect("scaling", change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_web", Replicas: new(2)}}, "web web:2")
}

func TestFailedPreStartLeavesTheOldVersion(t *testing.T) {
	const step = "pre_start: [{command: migrate}]"
	c := newMigrating(t)
	c.expect("the first deploy", c.web("web:1", step), "web-pre-start-1 web:1", "web web:1")
	c.expect("a bad version", c.web("web:bad", step), "web-pre-start-1 web:bad")
	if c.gaps["shop_web"] {
		t.Error("the old version has stopped serving")
	}
	c.expect("scaling", change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_web", Replicas: new(2)}}, "web web:1")
	c.expect("a second attempt", c.web("web:bad", step), "web-pre-start-1 web:bad")
}

func TestStepsGoWithTheirService(t *testing.T) {
	c := newMigrating(t)
	has := func(want ...string) {
		t.Helper()
		if diff := cmp.Diff(want, c.services()); diff != "" {
			t.Fatalf("services (-want +got):\n%s", diff)
		}
	}
	c.expect("the first deploy", c.web("web:1", twoSteps), "web-pre-start-1 web:1", "web-pre-start-2 tool:1 A=own", "web web:1")
	c.expect("a file without steps", c.web("web:2", ""), "web web:2")
	has("shop_web")
	c.expect("a rollback", change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}}, "web web:1")
	c.expect("a restart", change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_web"}}}, "web web:1")
	c.expect("only the steps", c.web("web:1", twoSteps), "web-pre-start-1 web:1", "web-pre-start-2 tool:1 A=own")
	c.expect("the removal", change.RemoveServices{RemoveServicesRequest: &api.RemoveServicesRequest{Services: []string{"shop_web"}}})
	has()
}

func TestPlanHidesVariablesOfHooks(t *testing.T) {
	c := newMigrating(t)
	c.do(c.web("web:1", ""))
	plan := c.do(c.web("web:1", "pre_stop: [{command: x, environment: [PASSWORD]}], pre_start: [{per_replica: true, environment: [OTHER]}]"))
	text := fmt.Sprintf("%+v", *plan)
	if strings.Contains(text, "hunter22") || strings.Contains(text, "swordfish") || !strings.Contains(text, "pre_stop[0].environment.PASSWORD") {
		t.Error(text)
	}
}

// A run of a file's version adds its own service and secret, and changes no object that exists.
func TestRunFromFile(t *testing.T) {
	c := newMigrating(t)
	file := func(version, more string) *api.DeployRequest {
		return c.file("services: {web: {image: 'web:" + version + "', configs: [c]}}\nconfigs: {c: {content: v" + version + "}}\n" + more).DeployRequest
	}
	c.do(change.Deploy{DeployRequest: file("1", "")})
	plan, err := c.plan(change.Run{RunTaskRequest: &api.RunTaskRequest{Run: api.Run{File: file("2", "networks: {default: {internal: true}}")}}})
	if err != nil {
		t.Fatal(err)
	}
	run := plan.Outcomes[0].Service.Spec.Task
	got := []string{run.Image, string(plan.After().Files[run.Files[0].ID].Data), string(plan.After().FileByName(api.ClassConfig, "shop_c").Data)}
	if diff := cmp.Diff([]string{"web:2", "v2", "v1"}, got); diff != "" {
		t.Errorf("image and config of the run, and the stack's config (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(c.snap().Networks, plan.After().Networks); diff != "" {
		t.Errorf("networks (-before +after):\n%s", diff)
	}
	early := file("2", "")
	early.Services[0].DependsOn = []api.Dependency{{Service: "shop_db", Condition: api.DependencyStarted}}
	if _, err := c.plan(change.Run{RunTaskRequest: &api.RunTaskRequest{Run: api.Run{File: early}}}); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("with a dependency that is not deployed: %v", err)
	}
}

func TestStepHasTheReachOfItsService(t *testing.T) {
	const step = "pre_start: [{command: migrate}]"
	c := newMigrating(t)
	c.expect("the first deploy", c.web("web:1", step+", x-orch: {reach: []}"), "web-pre-start-1 web:1", "web web:1")
	c.expect("a version without a reach", c.web("web:2", step), "web-pre-start-1 web:2", "web web:2")
	c.expect("a rollback", change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}}, "web web:1")
	c.expect("an update by hand", change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_web", Image: "web:3"}}, "web-pre-start-1 web:3", "web web:3")
	if c.snap().ServiceByName("shop_web-pre-start-1").Spec.Reach == nil {
		t.Error("the step has run without a reach")
	}
}
