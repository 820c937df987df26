package change_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// imagesOf returns the images of a service's running tasks, sorted.
func (c *cluster) imagesOf(service string) (images []string) {
	for _, t := range c.snap().Tasks {
		if t.ServiceName == service && t.Status.State == api.TaskRunning {
			images = append(images, t.Spec.Image)
		}
	}
	slices.Sort(images)
	return images
}

func (c *cluster) wantImages(service string, want ...string) {
	c.t.Helper()
	if diff := cmp.Diff(want, c.imagesOf(service)); diff != "" {
		c.t.Errorf("%s runs (-want +got):\n%s", service, diff)
	}
}

// pass lets the next edit settle for some time only: a crash loop never comes to rest.
func (c *cluster) pass(d time.Duration) *cluster {
	c.until = c.now.Add(d)
	return c
}

func (c *cluster) lose(node api.NodeID) {
	c.changeNode(node, func(n *api.Node) { n.State = api.NodeDown })
	c.settle()
}

func steerService(action api.Steer, service string) change.Edit {
	return change.Steer{SteerRequest: &api.SteerRequest{Service: service, Action: action}}
}

func lineOf(plan *api.Plan, service string) string {
	s := plan.Services[slices.IndexFunc(plan.Services, func(s api.PlannedService) bool { return s.Name == service })]
	return strings.TrimSuffix(string(s.Action)+"; "+s.Note, "; ")
}

func TestSlotWithoutNodeHoldsBackNoOther(t *testing.T) {
	for name, settings := range map[string]string{
		"one for each node": "deploy: {replicas: 3, placement: {max_replicas_per_node: 1}, update_config: {order: ORDER}}",
		"a host port":       "ports: [{published: 80, target: 80, mode: host}], deploy: {replicas: 3, update_config: {order: ORDER}}",
		"no room":           "deploy: {replicas: 3, resources: {reservations: {memory: 10g}}, update_config: {order: ORDER}}",
	} {
		for _, order := range []string{"stop-first", "start-first"} {
			t.Run(name+", "+order, func(t *testing.T) {
				for seed, lost := range []api.NodeID{"n1", "n2", "n3"} {
					c := newCluster(t, 3, uint64(seed))
					file := func(image string) change.Edit {
						return c.file(stack("web: {image: '" + image + "', " + strings.ReplaceAll(settings, "ORDER", order) + "}"))
					}
					c.do(file("web:1"))
					c.lose(lost)
					c.do(file("web:2"))
					c.wantImages("shop_web", "web:2", "web:2")
					c.do(steerService(api.SteerRollback, "shop_web"))
					c.wantImages("shop_web", "web:1", "web:1")
					c.broken = "web:3"
					c.pass(time.Minute).do(file("web:3"))
					if u := c.snap().ServiceByName("shop_web").Update; !u.Paused() {
						t.Errorf("a new task fails, and the update is %s", u.State)
					}
				}
			})
		}
	}
}

func TestNoDeps(t *testing.T) {
	file := func(c *cluster, db, web, more string) change.Deploy {
		return c.file(stack("db: {image: '"+db+"'}", "web: {image: '"+web+"', depends_on: {db: {condition: service_healthy}}"+more+"}"))
	}
	c := newCluster(t, 1, 1)
	c.do(file(c, "db:1", "web:1", ""))
	c.broken = "db:2"
	c.pass(time.Minute).do(file(c, "db:2", "web:1", ""))

	fix := file(c, "db:2", "web:2", "")
	fix.NoDeps = true
	if got := lineOf(c.pass(time.Minute).do(fix), "shop_web"); got != "updated; does not wait for shop_db" {
		t.Errorf("the plan says %q", got)
	}
	c.wantImages("shop_web", "web:2")

	c.pass(time.Minute).do(file(c, "db:2", "web:3", ""))
	c.wantImages("shop_web", "web:2") // the flag has held for its change only

	withStep := file(c, "db:2", "web:4", ", pre_start: [{image: 'db:2', command: migrate}]")
	withStep.NoDeps = true
	c.pass(time.Minute).do(withStep)
	c.wantImages("shop_web", "web:2")
}

func TestRestOfFailedDeployStaysBack(t *testing.T) {
	for _, order := range []string{"stop-first", "start-first"} {
		c := newCluster(t, 2, 1)
		file := func(version string, more ...string) change.Edit {
			return c.file(stack(append(more,
				"db: {image: 'db:"+version+"', deploy: {update_config: {order: "+order+"}}}",
				"web: {image: 'web:"+version+"', depends_on: {db: {condition: service_healthy}}}",
				"edge: {image: 'edge:"+version+"', depends_on: [web]}")...))
		}
		const added = "added: {image: 'added:1', depends_on: {db: {condition: service_healthy}}}"
		c.do(file("1"))
		c.broken = "db:2"
		c.pass(time.Minute).do(file("2", added))
		plan := c.pass(time.Hour).do(steerService(api.SteerRollback, "shop_db"))
		c.wantImages("shop_db", "db:1")
		c.wantImages("shop_web", "web:1")
		c.wantImages("shop_edge", "edge:1")
		c.wantImages("shop_added")
		if got := strings.Join(plan.Warnings, "\n"); !strings.Contains(got, "service shop_web: its update is paused") {
			t.Errorf("%s: the rollback warns: %s", order, got)
		}
		c.pass(time.Hour).do(steerService(api.SteerResume, "shop_web"))
		c.wantImages("shop_web", "web:2")
		c.pass(time.Hour).do(file("1", added))
		c.wantImages("shop_added", "added:1")
	}
}

func TestRollbackOfPorts(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file(stack("web: {image: 'web:1', ports: ['8080:80']}")))
	c.do(c.file(stack("web: {image: 'web:2', ports: ['8080:80']}")))
	c.do(c.file(stack("web: {image: 'web:2', ports: [{published: 9090, target: 80, x-orch: {allow: [192.0.2.0/24]}}]}")))
	for _, image := range []string{"web:2", "web:1"} {
		c.do(steerService(api.SteerRollback, "shop_web"))
		c.wantImages("shop_web", image)
		if p := c.snap().ServiceByName("shop_web").Ports; len(p) != 1 || p[0].Published != 8080 || p[0].Allow == "" {
			t.Errorf("with %s, the ports are %+v", image, p)
		}
	}
	if _, err := c.plan(steerService(api.SteerRollback, "shop_web")); err == nil {
		t.Error("a third rollback is not refused")
	}
}

func TestScaleDownSpreads(t *testing.T) {
	c := newCluster(t, 2, 1)
	file := func(replicas string) change.Edit {
		return c.file(stack("web: {image: 'web:1', deploy: {replicas: " + replicas + "}}"))
	}
	c.do(availability("n2", api.AvailabilityDrain))
	c.do(file("4"))
	c.do(availability("n2", api.AvailabilityActive))
	if got := lineOf(c.do(file("2")), "shop_web"); got != "updated; moves shop_web.2 to spread the replicas" {
		t.Errorf("the plan says %q", got)
	}
	nodes := map[api.NodeID]int{}
	for _, task := range c.running {
		nodes[task.NodeID]++
	}
	if diff := cmp.Diff(map[api.NodeID]int{"n1": 1, "n2": 1}, nodes); diff != "" || c.snap().ServiceByName("shop_web").Rebalance {
		t.Errorf("the tasks by node (-want +got):\n%s", diff)
	}
}

func TestPlanNamesAllThatItDoes(t *testing.T) {
	c := newCluster(t, 2, 1)
	file := func(image, replicas string) change.Edit {
		return c.file(stack("web: {image: '"+image+"', deploy: {replicas: "+replicas+", update_config: {delay: 1h}}}",
			"proxy: {image: 'proxy:1', network_mode: 'service:web', deploy: {replicas: 1}}"))
	}
	c.do(file("web:1", "3"))
	if got := lineOf(c.pass(time.Minute).do(file("web:2", "3")), "shop_proxy"); !strings.HasPrefix(got, "restarted; shop_proxy.1 stops: ") {
		t.Errorf("of the sidecar, the plan says %q", got)
	}
	c.do(steerService(api.SteerPause, "shop_web"))
	c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 5}}})
	if got := lineOf(c.do(file("web:2", "4")), "shop_web"); got != "updated; resumes the paused update; reverts --replicas 5, set since the last deploy" {
		t.Errorf("the plan says %q", got)
	}
}

func TestPlanIsSilentOnOtherStacks(t *testing.T) {
	c := newCluster(t, 2, 1)
	file := func(image string) change.Edit {
		return c.file(stack("web: {image: '" + image + "', deploy: {replicas: 3, placement: {max_replicas_per_node: 1}, update_config: {delay: 1h}}}"))
	}
	c.do(file("web:1"))
	c.pass(time.Minute).do(file("web:2"))
	other := change.SetService{SetServiceRequest: &api.SetServiceRequest{Spec: c.snap().ServiceByName("shop_web").Spec}}
	other.Spec.Name, other.Spec.Alias, other.Spec.Replicas = "other", "", 1
	if plan := c.do(other); len(plan.Warnings)+len(plan.Waiting) > 0 {
		t.Errorf("the plan has %q and %v", plan.Warnings, plan.Waiting)
	}
}

func TestNoAutomaticReturnToAFailedRollback(t *testing.T) {
	c := newCluster(t, 2, 1)
	file := func(image string) change.Edit {
		return c.file(stack("web: {image: '" + image + "', deploy: {replicas: 3, update_config: {failure_action: rollback}}}"))
	}
	c.do(file("web:1"))
	c.do(file("web:2"))
	c.broken = "web:1"
	c.pass(time.Minute).do(steerService(api.SteerRollback, "shop_web"))
	c.broken = "web:2" // an outage lets every new task fail
	c.pass(time.Minute).do(file("web:2"))
	c.broken = ""
	c.pass(time.Minute).do(steerService(api.SteerResume, "shop_web"))
	c.wantImages("shop_web", "web:2", "web:2", "web:2")
}

func TestRollbackWarnsOfADependencyThatIsDown(t *testing.T) {
	c := newCluster(t, 2, 1)
	for _, image := range []string{"web:1", "web:2"} {
		c.do(c.file(stack("db: {image: 'db:1', deploy: {placement: {constraints: [node.hostname == n2]}}}", "web: {image: '"+image+"', depends_on: [db]}")))
	}
	c.lose("n2")
	want := []string{"service shop_web is rolled back although shop_db is down: its new tasks may fail without it"}
	if diff := cmp.Diff(want, c.do(steerService(api.SteerRollback, "shop_web")).Warnings); diff != "" {
		t.Errorf("the warnings (-want +got):\n%s", diff)
	}
}

func restart(names ...string) change.Edit {
	return change.Restart{RestartRequest: &api.RestartRequest{Names: names}}
}

// wantReplaced checks which of the earlier tasks still run.
func (c *cluster) wantReplaced(before map[api.TaskID]*api.Task, want int) {
	c.t.Helper()
	replaced := 0
	for id := range before {
		if c.running[id] == nil {
			replaced++
		}
	}
	if replaced != want {
		c.t.Errorf("%d tasks were replaced, want %d", replaced, want)
	}
}

func TestRestartBesideAnUpdateOnHold(t *testing.T) {
	for _, order := range []string{"stop-first", "start-first"} {
		t.Run(order, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			file := func(image string) change.Edit {
				return c.file(stack("web: {image: '" + image + "', deploy: {replicas: 3, update_config: {order: " + order + ", delay: 1h}}}"))
			}
			c.do(file("web:1"))
			c.do(file("web:2"))
			c.pass(time.Minute).do(file("web:3"))
			c.do(steerService(api.SteerPause, "shop_web"))

			before := maps.Clone(c.running)
			c.do(restart("shop_web.3"))
			c.wantReplaced(before, 1)
			c.wantImages("shop_web", "web:2", "web:2", "web:3")

			before = maps.Clone(c.running)
			c.do(restart("shop_web"))
			c.wantReplaced(before, 3)
			c.wantImages("shop_web", "web:2", "web:2", "web:3")
		})
	}
}

func TestRestartBesideACanary(t *testing.T) {
	c := newCluster(t, 3, 1)
	for _, image := range []string{"web:1", "web:2"} {
		c.do(c.file(stack("web: {image: '" + image + "', ports: ['80:80'], deploy: {replicas: 2}, x-orch: {canary: 30%}}")))
	}
	before := maps.Clone(c.running)
	c.do(restart("shop_web"))
	c.wantReplaced(before, 3)
	c.wantImages("shop_web", "web:1", "web:1", "web:2")
}

func TestScaleDownWarnsOfAGap(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file(stack("web: {image: 'web:1', deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}")))
	for _, task := range c.running {
		if task.Slot == 1 {
			c.lose(task.NodeID)
		}
	}
	want := []string{"service shop_web has no serving task until a remaining replica is ready, because scaling down removes the highest slots"}
	if diff := cmp.Diff(want, c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 1}}}).Warnings); diff != "" {
		t.Errorf("the warnings (-want +got):\n%s", diff)
	}
}
