package releases

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// command is a deploy that waits for its outcome.
type command struct {
	*cluster
	progress.Change
}

// begin commits a deploy, as the command does.
func (c *cluster) begin(d change.Deploy) command {
	plan := c.start(d)
	goal := api.Goal{Index: c.snap().Index, Deploy: true, Services: map[string]api.Aim{}}
	for _, o := range plan.Outcomes {
		switch o.Action {
		case api.ActionRemoved:
		case api.ActionUnchanged:
			goal.Services[o.Service.Spec.Name] = api.AimUnchanged
		default:
			goal.Services[o.Service.Spec.Name] = api.AimChanged
		}
	}
	return command{c, progress.Change{Goal: goal, Stack: d.Stack, At: c.now}}
}

func (c command) await() api.Outcome {
	c.t.Helper()
	for range 1000 {
		c.run(time.Second)
		if o := judge(viewOf(c.snap(), c.now), c.Change).Outcome; o.Phase != api.PhaseUnderWay && !o.Busy {
			return o
		}
	}
	c.t.Fatal("the command does not end")
	return api.Outcome{}
}

// ends returns the command's phase, and the history's outcome of a release at that moment.
func (c command) ends(release int) string {
	c.t.Helper()
	o := c.await()
	text := fmt.Sprint(o.Phase, ", ", must(List(c.snap()))[release-1].Outcome)
	for _, part := range o.Troubled {
		text += ", but " + part.Service
	}
	return text
}

func needing(spec api.ServiceSpec, dependency string, condition api.DependencyCondition) api.ServiceSpec {
	spec.DependsOn = []api.Dependency{{Service: "shop_" + dependency, Condition: condition}}
	return spec
}

// spoil lets the tasks of a service fail from now on, without a release.
func (c *cluster) spoil(name string) {
	svc := *c.snap().ServiceByName(name)
	svc.Spec.Task.Image = "bad"
	c.commit(api.Change{Service: &svc})
	c.run(time.Minute)
}

// editTask changes the running task of a service.
func (c *cluster) editTask(service string, edit func(*api.Task)) {
	tasks := find.Tasks(c.snap(), c.snap().ServiceByName(service).ID)
	task := *tasks[slices.IndexFunc(tasks, func(t *api.Task) bool { return t.Status.State == api.TaskRunning })]
	edit(&task)
	c.commit(api.Change{Task: &task})
}

func TestCommandAndHistoryAgree(t *testing.T) {
	web := func(image string) api.ServiceSpec { return service("web", image) }
	db := service("db", "db:1")
	for name, run := range map[string]func(*cluster){
		"a replica lacks a node, also in a repeated deploy": func(c *cluster) {
			wide := web("web:2")
			wide.Replicas = 2
			wide.Placement.MaxReplicasPerNode = 1
			equal(c.t, "the deploy", "incomplete, incomplete", c.begin(deploy(db, wide)).ends(2))
			equal(c.t, "its repeat", "incomplete, incomplete", c.begin(deploy(db, wide)).ends(2))
			equal(c.t, "a deploy of another service", "done, succeeded, but shop_web", c.begin(deploy(service("db", "db:2"), wide)).ends(3))
		},
		"a service that has never worked fails each deploy": func(c *cluster) {
			worker := service("worker", "bad")
			equal(c.t, "the deploy", "failed, failed", c.begin(deploy(db, web("web:1"), worker)).ends(2))
			equal(c.t, "its repeat", "failed, failed", c.begin(deploy(db, web("web:1"), worker)).ends(2))
			c.do(change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_web", Image: "web:2"}})
			equal(c.t, "an update beside it", api.ReleaseSucceeded, must(List(c.snap()))[2].Outcome)
			equal(c.t, "a deploy beside it", "failed, failed", c.begin(deploy(db, web("web:3"), worker)).ends(4))
			equal(c.t, "its fix", "done, succeeded", c.begin(deploy(db, web("web:3"), service("worker", "worker:1"))).ends(5))
		},
		"trouble that came after a success is a warning": func(c *cluster) {
			c.spoil("shop_db")
			equal(c.t, "the deploy", "done, succeeded, but shop_db", c.begin(deploy(service("db", "bad"), web("web:2"))).ends(2))
		},
		"unless the deploy has changed the service's dependency": func(c *cluster) {
			c.do(deploy(db, needing(web("web:1"), "db", api.DependencyStarted)))
			c.spoil("shop_web")
			equal(c.t, "the deploy", "failed, failed", c.begin(deploy(service("db", "db:2"), needing(web("bad"), "db", api.DependencyStarted))).ends(3))
		},
		"its task crashes while an unchanged service starts": func(c *cluster) {
			c.editTask("shop_db", func(t *api.Task) { t.Spec.Image, t.ReadySince = "slow", time.Time{} })
			next := c.begin(deploy(db, web("web:2")))
			c.run(20 * time.Second)
			c.breaks = "web:2"
			c.editTask("shop_web", func(t *api.Task) { t.Status.State = api.TaskFailed })
			equal(c.t, "the deploy", "failed, failed", next.ends(2))
		},
		"it crashes only after its success": func(c *cluster) {
			c.editTask("shop_db", func(t *api.Task) { t.Spec.Image, t.ReadySince = "slow", time.Time{} })
			next := c.begin(deploy(db, web("web:2")))
			c.run(2 * time.Minute)
			c.breaks = "web:2"
			c.editTask("shop_web", func(t *api.Task) { t.Status.State = api.TaskFailed })
			equal(c.t, "the deploy", "done, succeeded, but shop_db, but shop_web", next.ends(2))
		},
		"a later deploy replaces it": func(c *cluster) {
			first := c.begin(deploy(db, web("web:2")))
			second := c.begin(deploy(db, web("web:3")))
			equal(c.t, "the first", "replaced, superseded", first.ends(2))
			equal(c.t, "the second", "done, succeeded", second.ends(3))
		},
		"a later deploy comes after its success": func(c *cluster) {
			first := c.begin(deploy(db, web("web:2")))
			c.run(time.Minute)
			c.begin(deploy(db, web("web:3")))
			equal(c.t, "the first", "done, succeeded", first.ends(2))
		},
		"a later deploy comes after the success of an update": func(c *cluster) {
			c.start(change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_web", Image: "web:2"}})
			goal := api.Goal{Index: c.snap().Index, Services: map[string]api.Aim{"shop_web": api.AimChanged}}
			update := command{c, progress.Change{Goal: goal, At: c.now}}
			c.run(time.Minute)
			c.begin(deploy(db, web("web:3")))
			equal(c.t, "the update", "done, succeeded", update.ends(2))
		},
		"a later deploy changes another service": func(c *cluster) {
			first := c.begin(deploy(db, web("web:2")))
			second := c.begin(deploy(service("db", "db:2"), web("web:2")))
			equal(c.t, "the first", "done, succeeded", first.ends(2))
			equal(c.t, "the second", "done, succeeded", second.ends(3))
		},
		"a later deploy shares its failure": func(c *cluster) {
			first := c.begin(deploy(db, web("bad")))
			second := c.begin(deploy(service("db", "db:2"), web("bad")))
			equal(c.t, "the first", "failed, failed", first.ends(2))
			equal(c.t, "the second", "failed, failed", second.ends(3))
		},
		"a later deploy adds a dependant that fails": func(c *cluster) {
			next := service("db", "db:2")
			first := c.begin(deploy(next, web("web:1")))
			second := c.begin(deploy(next, web("web:1"), needing(service("worker", "bad"), "db", api.DependencyStarted)))
			equal(c.t, "the first", "done, succeeded", first.ends(2))
			equal(c.t, "the second", "failed, failed", second.ends(3))
		},
		"a service is scaled to 0 during its update": func(c *cluster) {
			first := c.begin(deploy(db, web("slow")))
			c.start(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 0}}})
			equal(c.t, "the deploy", "replaced, superseded", first.ends(2))
		},
		"a failed service is scaled to 0": func(c *cluster) {
			equal(c.t, "the deploy", "failed, failed", c.begin(deploy(db, web("bad"))).ends(2))
			c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 0}}})
			equal(c.t, "the release", api.ReleaseFailed, must(List(c.snap()))[1].Outcome)
		},
		"a deploy asks for no replica": func(c *cluster) {
			none := web("web:2")
			none.Replicas = 0
			equal(c.t, "the deploy", "done, succeeded", c.begin(deploy(db, none)).ends(2))
		},
		"an atomic release fails after its resume": func(c *cluster) {
			c.start(atomically(deploy(db, web("bad"))))
			c.start(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerPause}})
			c.start(resume("shop_web"))
			goal := api.Goal{Index: c.snap().Index, Services: map[string]api.Aim{"shop_web": api.AimRuns}}
			equal(c.t, "the resume", "the whole stack is back at release 1", command{c, progress.Change{Goal: goal, At: c.now}}.await().Note)
		},
		"a service is restarted during its update": func(c *cluster) {
			first := c.begin(deploy(db, web("web:2")))
			c.start(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_web"}}})
			equal(c.t, "the deploy", "done, succeeded", first.ends(2))
		},
		"an update is rolled back": func(c *cluster) {
			bad := web("bad")
			bad.Update.FailureAction = api.FailureRollback
			equal(c.t, "the deploy", "rolled-back, rolled back", c.begin(deploy(db, bad)).ends(2))
		},
		"a user rolls back one of its services": func(c *cluster) {
			first := c.begin(deploy(service("db", "db:2"), web("slow")))
			c.start(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}})
			equal(c.t, "the deploy", "rolled-back, rolled back", first.ends(2))
		},
		"an unchanged dependency stays unhealthy": func(c *cluster) {
			c.do(deploy(db, needing(web("web:1"), "db", api.DependencyHealthy)))
			c.editTask("shop_db", func(t *api.Task) {
				t.Spec.Image = "slow"
				t.Status.Message = "its health check fails"
				t.ReadySince = time.Time{}
			})
			c.run(time.Minute)
			next := c.begin(deploy(db, needing(web("web:2"), "db", api.DependencyHealthy)))
			equal(c.t, "the deploy", "incomplete, incomplete, but shop_db", next.ends(3))
		},
		"it waits for an earlier migration, and a dependency lacks one replica": func(c *cluster) {
			wide := db
			wide.Replicas = 2
			wide.Placement.MaxReplicasPerNode = 1
			stack := func(step, image string) change.Deploy {
				migrate := needing(service(step, image), "db", api.DependencyHealthy)
				migrate.Restart.Condition = api.RestartNone
				return deploy(wide, migrate, needing(web(step), step, api.DependencyCompleted))
			}
			c.do(stack("first", "long"))
			next := c.begin(stack("second", "job"))
			c.run(2 * time.Minute)
			equal(c.t, "the deploy", api.PhaseUnderWay, judge(viewOf(c.snap(), c.now), next.Change).Phase)
			equal(c.t, "the release", api.ReleaseRunning, must(List(c.snap()))[2].Outcome)
		},
		"a migration still runs": func(c *cluster) {
			migrate := service("migrate", "long")
			migrate.Restart.Condition = api.RestartNone
			c.do(deploy(db, needing(web("web:1"), "migrate", api.DependencyCompleted), migrate))
			equal(c.t, "the release", api.ReleaseRunning, must(List(c.snap()))[1].Outcome)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			equal(t, "the first deploy", "done, succeeded", c.begin(deploy(db, web("web:1"))).ends(1))
			run(c)
		})
	}
}

func TestFailedDeployNamesTheReleasesThatRun(t *testing.T) {
	c := newCluster(t)
	release := func(web, version string) change.Deploy {
		wide, nightly := service("web", web), service("nightly", "job:"+version)
		wide.Replicas = 2
		wide.Update.Order = api.StartFirst
		nightly.Job = &api.JobSpec{}
		return deploy(service("db", "db:1"), nightly, wide)
	}
	c.do(release("web:1", "1"))
	want := []api.ReleaseUse{{Service: "shop_db", Release: 2}, {Service: "shop_nightly", Release: 2}, {Service: "shop_web", Release: 1}}
	equal(t, "releases", want, c.begin(release("bad", "2")).await().Releases)
}
