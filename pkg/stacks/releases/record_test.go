package releases

import (
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func TestRelease(t *testing.T) {
	c := newCluster(t)
	d := deploy(service("db", "db:1"), service("web", "web:1"))
	d.Message, d.Services[1].Task.Pin = " the first\n", api.ImagePin{ID: "sha256:1"}
	plan := c.do(d)
	equal(t, "releases", []api.Release{{
		Stack: "shop", Number: 1, At: plan.Now(), By: alice, Message: "the first", Outcome: api.ReleaseSucceeded,
		Images: []api.ReleaseImage{{Service: "shop_db", Image: "db:1", Changed: true}, {Service: "shop_web", Image: "web:1", Pin: api.ImagePin{ID: "sha256:1"}, Changed: true}},
	}}, must(List(c.snap())))
	described := plan.Describe()
	equal(t, "objects of the plan", []api.PlannedObject{{Kind: "network", Name: "shop_default", Action: api.ActionCreated}}, described.Objects)
	equal(t, "warnings", nil, described.Warnings)
}

func TestWhatIsARelease(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("db", "db:1"), service("web", "web:1")))
	c.do(deploy(service("db", "db:1"), service("web", "web:1")))
	c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 2}}})
	c.do(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_web"}}})
	c.do(change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_web", Image: "web:2"}})
	c.do(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback}})
	c.do(change.RemoveServices{RemoveServicesRequest: &api.RemoveServicesRequest{Services: []string{"shop_db"}}})
	equal(t, "history", []string{"1 db:1 web:1: succeeded", "2 web:2: succeeded", "3 web:1 to 1: succeeded", "4: succeeded"}, c.history())
	c.start(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
	equal(t, "history of a removed stack", nil, c.history())
}

func TestHistoryIsBounded(t *testing.T) {
	c := newCluster(t)
	var want []string
	for i := 1; i <= api.MaxReleases+3; i++ {
		c.do(withFile(deploy(service("web", fmt.Sprint("web:", i))), api.ClassSecret, "key", fmt.Sprintf("secret-%d.", i)))
		want = append(want, fmt.Sprintf("%d web:%[1]d: succeeded", i))
	}
	equal(t, "history", want[3:], c.history())
	equal(t, "the secrets of the releases 3 and 4 are kept", []bool{false, true}, []bool{c.stores("secret-3."), c.stores("secret-4.")})
	c.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
	equal(t, "files after the stack's removal", 0, len(c.snap().Files))
}

// A state of version 0.2 has no releases.
func TestStackWithoutHistory(t *testing.T) {
	c := newCluster(t)
	c.checks = nil
	c.do(withFile(deploy(service("web", "web:1")), api.ClassSecret, "key", "first"))
	c.checks = []change.Check{new(recorder).record}
	c.do(withFile(deploy(service("web", "web:2")), api.ClassSecret, "key", "second"))
	c.rollBack(0)
	equal(t, "history", []string{"1 web:1: succeeded", "2 web:2: succeeded", "3 web:1 to 1: succeeded"}, c.history())
	equal(t, "secret", []string{"first"}, c.contents("shop_web"))
	c.checks = nil
	c.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
	equal(t, "files after the stack's removal", 0, len(c.snap().Files))
}

func TestOutcomes(t *testing.T) {
	const failure = "shop_web: failed in 1 of 1 slots: shop_web.1 on n1: exit code 1"
	steer := func(action api.Steer) change.Edit {
		return change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: action}}
	}
	for name, tc := range map[string]struct {
		act  func(*cluster)
		want []string
	}{
		"paused": {func(c *cluster) { c.do(deploy(service("web", "bad"))) }, []string{"2 bad: failed: " + failure}},
		"rolled back by orch": {func(c *cluster) {
			d := deploy(service("web", "bad"))
			d.Services[0].Update.FailureAction = api.FailureRollback
			c.do(d)
		}, []string{"2 bad: rolled back: " + failure}},
		"rolled back by a user": {func(c *cluster) {
			c.do(deploy(service("web", "slow")))
			c.do(steer(api.SteerRollback))
		}, []string{"2 slow: rolled back: requested by a user", "3 web:1 to 1: succeeded"}},
		"paused by a user": {func(c *cluster) {
			c.do(deploy(service("web", "slow")))
			c.do(steer(api.SteerPause))
		}, []string{"2 slow: in progress"}},
		"clients are served worse": {func(c *cluster) {
			c.start(deploy(service("web", "web:2")))
			svc := *c.snap().ServiceByName("shop_web")
			svc.Update = new(*svc.Update)
			svc.Update.Verdict = &api.Verdict{Why: "the responses are slower"}
			c.commit(api.Change{Service: &svc})
			c.run(time.Minute)
			c.do(deploy(service("new", "new:1"), service("web", "web:2")))
		}, []string{"2 web:2: succeeded: shop_web: the responses are slower", "3 new:1: succeeded"}},
		"a failed job stays": {func(c *cluster) {
			migrate := service("migrate", "bad")
			migrate.Mode, migrate.Restart.Condition = api.ModeReplicatedJob, api.RestartNone
			c.do(deploy(migrate, service("web", "web:2")))
			c.do(steer(api.SteerRollback))
		}, []string{"2 bad web:2: failed: shop_migrate: shop_migrate.1: exit code 1",
			"3 web:1: succeeded: shop_migrate: it has failed before, and would run again in a rollback to this release"}},
		"superseded": {func(c *cluster) {
			c.start(deploy(service("web", "web:2")))
			c.do(deploy(service("web", "web:3")))
		}, []string{"2 web:2: superseded", "3 web:3: succeeded"}},
		"a new service crashes": {func(c *cluster) { c.do(deploy(service("new", "bad"), service("web", "web:1"))) },
			[]string{"2 bad: failed: shop_new: shop_new.1: exit code 1"}},
		"a new service hangs": {func(c *cluster) {
			c.do(deploy(service("new", "slow"), service("web", "web:1")))
			c.run(time.Hour)
		}, []string{"2 slow: failed: shop_new: 0 of 1 tasks are ready after 10m0s"}},
		"a job with triggers does not run": {func(c *cluster) {
			nightly := service("nightly", "job:1")
			nightly.Job = &api.JobSpec{}
			c.do(deploy(nightly, service("web", "web:1")))
		}, []string{"2 job:1: succeeded"}},
		"a job completes": {func(c *cluster) { c.do(deploy(service("migrate", "job:1"), service("web", "web:1"))) }, []string{"2 job:1: succeeded"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.do(deploy(service("web", "web:1")))
			tc.act(c)
			equal(t, "history", append([]string{"1 web:1: succeeded"}, tc.want...), c.history())
		})
	}
}

func TestDiff(t *testing.T) {
	c := newCluster(t)
	release := func(image, password string, more ...api.ServiceSpec) {
		web := service("web", image)
		web.Task.Env, web.Labels = []string{"DSN=" + password}, map[string]string{"note": "uses " + password}
		c.do(withFile(deploy(append([]api.ServiceSpec{web}, more...)...), api.ClassSecret, "key", password))
	}
	release("web:1", "hunter22", service("old", "old:1"))
	release("web:2", "swordfish")
	release("web:3", "opensesame", service("new", "new:1"))
	equal(t, "diff", &api.ReleaseDiff{From: 1, To: 3,
		Services: []api.PlannedService{
			{Name: "shop_new", Action: api.ActionCreated, Fields: []api.FieldChange{{Field: "image", To: "new:1"}}},
			{Name: "shop_old", Action: api.ActionRemoved},
			{Name: "shop_web", Action: api.ActionUpdated, Fields: []api.FieldChange{
				{Field: "deploy.labels.note", From: api.Hidden, To: api.Hidden},
				{Field: "environment.DSN", From: api.Hidden, To: api.Hidden},
				{Field: "image", From: "web:1", To: "web:3"},
				{Field: "secrets[/key].content", From: api.Hidden, To: api.Hidden},
			}},
		},
		Objects: []api.PlannedObject{{Kind: "secret", Name: "key", Action: api.ActionUpdated, Fields: []api.FieldChange{{Field: "content", From: api.Hidden, To: api.Hidden}}}},
	}, must(diff(c.snap(), &api.ReleaseDiffRequest{Stack: "shop", From: 1})))
	c.rollBack(1)
	equal(t, "diff of a release and its return", &api.ReleaseDiff{From: 1, To: 4}, must(diff(c.snap(), &api.ReleaseDiffRequest{Stack: "shop", From: 1})))
	_, err := diff(c.snap(), &api.ReleaseDiffRequest{Stack: "shop", To: 9})
	equal(t, "error", "stack shop has no release 9: it has the releases 1 to 4 (see `orch stack history shop`)", fmt.Sprint(err))
}

// Docker's API takes a service out of its stack if an update lacks the stack's label.
func TestLastServiceLeavesItsStack(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "web:1")))
	c.do(deploy(service("web", "web:2")))
	moveTo := func(stack string) {
		svc := *c.snap().ServiceByName("shop_web")
		svc.Stack = stack
		c.commit(api.Change{Service: &svc})
		c.run(time.Minute)
	}
	moveTo("")
	moveTo("shop")
	c.rollBack(0)
	equal(t, "history", []string{"1 web:1: succeeded", "2 web:2: succeeded", "3 web:1 to 1: succeeded"}, c.history())
	moveTo("")
	c.do(change.RemoveServices{RemoveServicesRequest: &api.RemoveServicesRequest{Services: []string{"shop_web"}}})
	equal(t, "files after the service's removal", 0, len(c.snap().Files))
}

// updateFromDocker gives a service another stack and image, as one update through Docker's API does.
func (c *cluster) updateFromDocker(name, stack, image string) {
	c.t.Helper()
	c.do(change.Func(func(p *change.Plan) error {
		old := p.After().ServiceByName(name)
		spec := old.Spec
		spec.Task.Image = image
		next := old.ByHand(spec, p.Now())
		next.Stack, next.UpdatedAt = stack, p.Now()
		p.Put(next, api.ActionUpdated)
		return nil
	}))
}

// The update that drops the label usually has a new image too.
func TestServiceReturnsChanged(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "web:1")))
	c.do(deploy(service("web", "web:2")))
	c.updateFromDocker("shop_web", "", "web:3")
	c.updateFromDocker("shop_web", "shop", "web:3")
	c.rollBack(0)
	equal(t, "history", []string{"1 web:1: succeeded", "2 web:2: succeeded", "3 web:3: succeeded", "4 web:2 to 2: succeeded"}, c.history())
}

func TestFailedReleaseOfAServiceThatLeft(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "bad")))
	failed := c.history()[0]
	c.updateFromDocker("shop_web", "", "web:2")
	c.updateFromDocker("shop_web", "shop", "web:2")
	equal(t, "history", []string{failed, "2 web:2: succeeded"}, c.history())
}

func TestSecretsOfAServiceThatLeft(t *testing.T) {
	c := newCluster(t)
	for _, data := range []string{"one", "two", "three"} {
		c.do(withFile(deploy(service("web", "web:1")), api.ClassSecret, "key", data))
	}
	c.updateFromDocker("shop_web", "", "web:1")
	c.updateFromDocker("shop_web", "shop", "web:1")
	equal(t, "warnings", []string{keyGoesBack}, c.rollBack(1).Warnings)
	equal(t, "files", []string{"one"}, c.contents("shop_web"))
}

func TestWhichServiceKeepsTheHistory(t *testing.T) {
	named := func(name string) api.ServiceSpec {
		spec := service("web", "web:1")
		spec.Name = name
		return spec
	}
	t.Run("one without the stack's prefix", func(t *testing.T) {
		c := newCluster(t)
		c.do(deploy(named("web")))
		c.updateFromDocker("web", "", "web:1")
		equal(t, "releases", 1, len(c.history()))
	})
	t.Run("none that was never in the stack", func(t *testing.T) {
		c := newCluster(t)
		c.do(deploy(named("shop_web")))
		c.do(change.SetService{SetServiceRequest: &api.SetServiceRequest{Spec: named("shop_other")}})
		c.commit(api.Change{Service: c.snap().ServiceByName("shop_web"), Delete: true}) // by an older leader
		c.run(time.Minute)
		equal(t, "history", nil, c.history())
	})
	t.Run("none after the stack's removal", func(t *testing.T) {
		c := newCluster(t)
		c.do(deploy(named("shop_web")))
		c.updateFromDocker("shop_web", "", "web:1")
		c.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
		equal(t, "history", nil, c.history())
	})
}
