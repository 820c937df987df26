package change_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// Without --prune, a renamed database would run beside its old self.
func TestSecondWriter(t *testing.T) {
	for services, want := range map[string]string{
		"pg: {image: 'db:2', volumes: ['data:/elsewhere']}":                                              "refused: service shop_pg would write to the volume shop_data together with shop_db",
		"pg: {image: 'other:1', volumes: ['data:/data']}":                                                "refused: service shop_pg would write",
		"backup: {image: 'tar:1', volumes: ['data:/source']}":                                            "service shop_backup writes to the volume shop_data together with shop_db",
		"backup: {image: 'db:1', volumes: ['data:/data:ro']}":                                            "",
		"pg: {image: 'db:1', volumes: ['uploads:/uploads']}":                                             "",
		"db: {image: 'db:1', volumes: ['data:/data']}, helper: {image: 'db:1', volumes: ['data:/data']}": "",
	} {
		c := newCluster(t, 1, 1)
		c.do(c.file(stack("db: {image: 'db:1', volumes: ['data:/data', 'uploads:/uploads']}")))
		got := ""
		if plan, err := c.plan(c.file(stack(services))); err != nil {
			got = "refused: " + err.Error()
		} else {
			got = strings.Join(slices.DeleteFunc(plan.Consequences().Warnings, func(w string) bool { return !strings.Contains(w, "together") }), "\n")
		}
		if !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%s:\ngot  %s\nwant %s", services, got, want)
		}
	}
}

func TestKeepReplicas(t *testing.T) {
	c := newCluster(t, 3, 1)
	deploy := func(image string, keep ...string) (*api.Service, *change.Plan) {
		edit := c.file(stack("web: {image: '" + image + "'}"))
		edit.KeepReplicas = keep
		plan, err := c.plan(edit)
		if err != nil {
			t.Fatal(err)
		}
		c.commit(plan.Changes...)
		c.settle()
		return c.snap().ServiceByName("shop_web"), plan
	}
	deploy("web:1", "shop_web")
	c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 3}}})
	if web, _ := deploy("web:2", "shop_web"); web.Spec.Replicas != 3 || web.Spec.Task.Image != "web:2" {
		t.Errorf("%d replicas of %s, want 3 of web:2", web.Spec.Replicas, web.Spec.Task.Image)
	}
	if _, plan := deploy("web:2", "shop_web"); len(plan.Changes) > 0 {
		t.Errorf("the same deploy again makes %d changes", len(plan.Changes))
	}
	web, plan := deploy("web:2")
	if was := plan.Outcomes[0].ByHand; web.Spec.Replicas != 1 || was == nil || was.Deployed.Replicas != 1 {
		t.Errorf("without the flag: %d replicas, and the change by hand was %+v", web.Spec.Replicas, was)
	}
}

// A service that the cluster would refuse today does not block changes of other things.
func TestChecksOnlyWhatChanged(t *testing.T) {
	c := newCluster(t, 1, 1)
	file := func(web string) change.Edit {
		return c.file("services: {web: {" + web + "}}\nnetworks: {default: {driver_opts: {encrypted: 'true'}}}")
	}
	c.changeNode("n1", func(n *api.Node) { n.Info.Encryption = &api.Encryption{} })
	c.do(file("image: 'web:1'"))
	c.changeNode("n1", func(n *api.Node) { n.Info.Encryption = &api.Encryption{Lacks: "no WireGuard"} })
	if _, err := c.plan(file("image: 'web:2'")); err != nil {
		t.Errorf("a new image: %v", err)
	}
	if _, err := c.plan(file("image: 'web:1', ports: ['80:80']")); err == nil || !strings.Contains(err.Error(), "n1 (no WireGuard)") {
		t.Errorf("a new port while n1 cannot encrypt: %v", err)
	}
}

func TestRenamedServiceFitsNoNode(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file(stack("web: {image: 'web:1', deploy: {resources: {reservations: {memory: 10G}}, placement: {constraints: [node.hostname==n1]}}}")))
	for memory, refused := range map[string]bool{"100G": true, "12G": false} { // 12G fits once the old task has stopped
		edit := c.file(stack("site: {image: 'web:2', deploy: {resources: {reservations: {memory: " + memory + "}}, placement: {constraints: [node.hostname==n1]}}}"))
		edit.Prune = true
		if _, err := c.plan(edit); refused != (err != nil) || refused && !strings.Contains(err.Error(), "shop_site would replace shop_web, but cannot start") {
			t.Errorf("%s: %v", memory, err)
		}
	}
}

// A job with 1,000 runs in a row takes more steps than a rehearsal has.
func TestRenamedServiceInPartialRehearsal(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file(stack("web: {image: 'web:1'}")))
	for site, refusal := range map[string]string{
		"deploy: {resources: {reservations: {memory: 100G}}}":               "shop_site would replace shop_web, but cannot start",
		"depends_on: {import: {condition: service_completed_successfully}}": "shop_site would replace shop_web, but too many steps come before its start",
		"deploy: {replicas: 1}": "",
	} {
		edit := c.file(stack("site: {image: 'web:2', "+site+"}", "import: {image: tool, deploy: {mode: replicated-job, replicas: 1000}}"))
		edit.Prune = true
		for i := range edit.Services {
			if job := &edit.Services[i]; job.Mode.Job() {
				job.MaxConcurrent = 1
			}
		}
		if _, err := c.plan(edit); (err != nil) != (refusal != "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: %v", site, err)
		}
	}
}

// The update has failed in slot 1, so only a slot that scaling removes still serves.
func TestScaleDownDuringPausedUpdate(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.do(c.file(stack("web: {image: 'web:1', deploy: {replicas: 3}}")))
	c.broken = "web:2"
	c.do(c.file(stack("web: {image: 'web:2', deploy: {replicas: 3, restart_policy: {max_attempts: 2}}}")))
	c.gaps = map[string]bool{}
	c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 1}}})
	if len(c.gaps) > 0 || len(c.running) != 1 {
		t.Errorf("without a serving task: %v; %d tasks run, want 1", c.gaps, len(c.running))
	}
	c.do(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}})
	if running := api.Sorted(c.running); len(running) != 1 || running[0].Name() != "shop_web.1" {
		t.Errorf("after the rollback, these run: %v", running)
	}
}

func TestTakeRoutes(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file(stack("web: {image: 'web:1', x-orch: {http: [{host: live.internal, redirect: [www.internal]}, {host: live.internal, path: /old}]}}")))
	green := func(take bool, routes ...api.HTTPRoute) change.Edit {
		spec := api.ServiceSpec{Name: "green_web", Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{Image: "web:2"}, HTTP: routes}
		return change.Deploy{DeployRequest: &api.DeployRequest{Stack: "green", Services: []api.ServiceSpec{spec}, TakeRoutes: take}}
	}
	live := api.HTTPRoute{Host: "live.internal"}
	if _, err := c.plan(green(true, live)); err == nil || !strings.Contains(err.Error(), "green_web has no ready task") {
		t.Errorf("before the new service runs: %v", err)
	}
	c.do(green(false))
	if _, err := c.plan(green(false, live)); err == nil || !strings.Contains(err.Error(), "--take-routes") {
		t.Errorf("without the flag: %v", err)
	}
	want := []string{
		"www.internal is no longer redirected to live.internal: add the redirect to this compose file",
		"live.internal moves from shop_web to green_web; take it out of the other compose file",
	}
	if diff := cmp.Diff(want, lines(c.do(green(true, live)))); diff != "" {
		t.Errorf("consequences (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]api.HTTPRoute{{Host: "live.internal", Path: "/old"}}, c.snap().ServiceByName("shop_web").Spec.HTTP); diff != "" {
		t.Errorf("routes of the old service (-want +got):\n%s", diff)
	}
}

// A restart does not use up the way back. If the restart itself fails, the release stays.
func TestRollbackAfterRestart(t *testing.T) {
	restart := change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_web"}}}
	for _, fails := range []bool{false, true} {
		c := newCluster(t, 2, 1)
		image := func() string { return api.Sorted(c.running)[0].Spec.Image }
		for _, version := range []string{"1", "2"} {
			c.do(c.file(stack("web: {image: 'web:" + version + "', deploy: {update_config: {order: start-first, failure_action: rollback}}}")))
		}
		if fails {
			c.broken = "web:2"
		}
		c.do(restart)
		if len(c.running) != 1 || image() != "web:2" {
			t.Fatalf("fails %t: %d tasks of %s after the restart, want 1 of web:2", fails, len(c.running), image())
		}
		c.do(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}})
		if len(c.running) != 1 || image() != "web:1" {
			t.Errorf("fails %t: %d tasks of %s after the rollback, want 1 of web:1", fails, len(c.running), image())
		}
	}
}

// A new task that fails after `monitor` but during `delay` fails the update, and does not shorten the delay.
func TestFailureDuringDelay(t *testing.T) {
	for action, want := range map[api.FailureAction]api.UpdateState{api.FailurePause: api.UpdatePaused, api.FailureContinue: api.UpdateRunning} {
		c := newCluster(t, 2, 1)
		file := func(image string) change.Edit {
			return c.file(stack("web: {image: '" + image + "', deploy: {replicas: 2, update_config: {delay: 60s, failure_action: " + string(action) + "}}}"))
		}
		c.do(file("web:1"))
		plan, err := c.plan(file("web:2"))
		if err != nil {
			t.Fatal(err)
		}
		c.commit(plan.Changes...)
		c.until = c.now.Add(10 * time.Second)
		c.settle()
		c.now, c.broken = c.until, "web:2"
		for _, task := range c.snap().Tasks {
			if task.Spec.Image == "web:2" {
				c.report(task, api.TaskStatus{State: api.TaskFailed})
			}
		}
		c.until = c.now.Add(15 * time.Second)
		c.settle()
		old := slices.ContainsFunc(api.Sorted(c.running), func(task *api.Task) bool { return task.Spec.Image == "web:1" })
		if got := c.snap().ServiceByName("shop_web").Update.State; got != want || !old {
			t.Errorf("%s: the update is %s, want %s; an old task runs: %t", action, got, want, old)
		}
	}
}

func TestScaleDownToEndedSlot(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file(stack("web: {image: 'web:1', deploy: {replicas: 2, restart_policy: {condition: none}}}")))
	for _, task := range c.snap().Tasks {
		if task.Slot == 1 {
			c.report(task, api.TaskStatus{State: api.TaskFailed})
		}
	}
	c.settle()
	plan := c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 1}}})
	if len(plan.Warnings) != 1 || !strings.HasPrefix(plan.Warnings[0], "service shop_web will be down: scaling down stops the replicas that serve") {
		t.Errorf("warnings: %q", plan.Warnings)
	}
}

func TestRestartBehindFailedMigration(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.broken = "migrate:1"
	c.do(c.file(stack("migrate: {image: 'migrate:1'}", "web: {image: 'web:1', depends_on: {migrate: {condition: service_completed_successfully}}}")))
	if _, err := c.plan(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"web"}}}); err == nil || !strings.Contains(err.Error(), "shop_migrate, which has failed") {
		t.Errorf("without the migration: %v", err)
	}
	if _, err := c.plan(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"web", "migrate"}}}); err != nil {
		t.Errorf("with the migration: %v", err)
	}
}

// What a running restore or move does to a service is no consequence of another change.
func TestTransferIsNoConsequence(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file("{services: {db: {image: 'db:1', volumes: ['data:/data']}}, volumes: {data: {}}}"))
	hold, err := api.VolumeHolds.Put(c.snap(), "shop_data", &api.VolumeHold{Nodes: api.SortedKeys(c.snap().Nodes), Reason: "the restore of shop_data"})
	if err != nil {
		t.Fatal(err)
	}
	c.commit(hold...)
	for _, task := range c.snap().Tasks {
		for _, n := range c.snap().Nodes {
			if n.ID == task.NodeID {
				continue
			}
			plan, err := c.plan(availability(n.Hostname, api.AvailabilityPause))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(api.Consequences{}, plan.Consequences()); diff != "" {
				t.Errorf("a change of another node (-want +got):\n%s", diff)
			}
		}
	}
	plan, err := c.plan(c.file("{services: {db: {image: 'db:2', volumes: ['data:/data']}}, volumes: {data: {}}}"))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"service shop_db waits for the restore of shop_data: what happens to its tasks afterwards is not known yet"}
	if diff := cmp.Diff(want, plan.Consequences().Warnings); diff != "" {
		t.Errorf("an update of the service (-want +got):\n%s", diff)
	}
}

// The front door of a node without its daemon keeps serving the routes that it knew.
func TestNewGuardMissesADownNode(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(c.file("services: {web: {image: 'web:1', x-orch: {http: {host: a.internal, allow: [192.0.0.0/16]}}}}"))
	down := api.Sorted(c.snap().Nodes)[1]
	c.changeNode(down.ID, func(n *api.Node) { n.State = api.NodeDown })
	guarded := c.file("services: {web: {image: 'web:1', x-orch: {http: {host: a.internal, allow: [192.0.2.0/24]}}}}")
	want := []string{"node " + down.Hostname + " does not respond: if its front door still runs, it serves shop_web with the previous access rules until the node returns"}
	if diff := cmp.Diff(want, c.do(guarded).Warnings); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
