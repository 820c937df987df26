package releases

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// failClients gives a running update the verdict that its new tasks fail their clients.
func (c *cluster) failClients(name string, isUnpaired bool) {
	judged := *c.snap().ServiceByName(name)
	update := *judged.Update
	update.Verdict = &api.Verdict{Why: "5xx", Errors: true, Unpaired: isUnpaired}
	judged.Update = &update
	c.commit(api.Change{Service: &judged})
}

// hearClients ends an update's wait for clients.
func (c *cluster) hearClients(name string) {
	judged := *c.snap().ServiceByName(name)
	update := *judged.Update
	update.AwaitsClients = false
	judged.Update = &update
	c.commit(api.Change{Service: &judged})
}

func resume(name string) change.Steer {
	return change.Steer{SteerRequest: &api.SteerRequest{Service: name, Action: api.SteerResume}}
}

// homeless returns a spec that no node suits.
func homeless(spec api.ServiceSpec) api.ServiceSpec {
	spec.Placement.Constraints = []api.Constraint{{Key: "node.labels.db", Op: api.OpEqual, Value: "yes"}}
	return spec
}

// labelNode lets the node suit homeless specs, or ends that.
func (c *cluster) labelNode(value string) {
	n := *c.snap().Nodes["n1"]
	n.Labels = map[string]string{"db": value}
	c.commit(api.Change{Node: &n})
}

// loseNodeOf ends the tasks of a homeless service, as an outage of its node does.
func (c *cluster) loseNodeOf(name string) {
	c.labelNode("no")
	for _, t := range api.Sorted(c.snap().Tasks) {
		if t.ServiceName == name {
			next := *t
			next.Desired = api.DesiredStop
			c.commit(api.Change{Task: &next})
		}
	}
	c.run(time.Minute)
}

func TestAtomicDeployLeavesAResumedUpdate(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "v1")))
	c.start(atomically(deploy(service("web", "v2"))))
	c.run(time.Second)
	c.failClients("shop_web", true)
	c.run(time.Minute)
	c.start(resume("shop_web"))
	again := c.begin(atomically(deploy(service("web", "v2"))))
	c.run(time.Second)
	c.hearClients("shop_web")
	equal(t, "the repeated deploy", "done, succeeded", again.ends(2))
	equal(t, "tasks", []string{"shop_web v2"}, c.running())
}

func TestAtomicReleaseThatRecoversHasNoNote(t *testing.T) {
	c := newCluster(t)
	c.breaks = "v1"
	c.do(atomically(deploy(service("web", "v1"))))
	c.breaks = ""
	c.run(20 * time.Minute)
	equal(t, "history", []string{"1 v1: succeeded"}, c.outcomes())
	equal(t, "the note", "", c.lastRelease().NotReturned)
}

func TestAtomicLeavesAFixWhileADependencyHasNoNode(t *testing.T) {
	stack := func(version string) change.Deploy {
		return deploy(homeless(service("db", "d1")), needing(service("web", version), "db", api.DependencyHealthy), service("worker", version))
	}
	c := newCluster(t)
	c.labelNode("yes")
	c.do(stack("v1"))
	c.loseNodeOf("shop_db")
	equal(t, "the deploy", "incomplete, incomplete, but shop_db", c.begin(atomically(stack("v2"))).ends(2))
	c.run(time.Hour)
	c.run(time.Minute) // the first step after the deadline
	equal(t, "tasks", []string{"shop_web v1", "shop_worker v2"}, c.running())
	c.labelNode("yes")
	c.run(time.Minute)
	equal(t, "its repeat", "done, succeeded", c.begin(atomically(stack("v2"))).ends(3))
}

func TestAtomicPassesAReleaseWithAnEarlierBadVersion(t *testing.T) {
	updateDB := change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_db", Image: "d2"}}
	for name, tt := range map[string]struct {
		act  func(*cluster)
		want []string
	}{
		"its update is paused": {func(c *cluster) {
			c.failClients("shop_web", false)
			c.do(updateDB)
		}, []string{"shop_db d1", "shop_web v1"}},
		"its update is rolled back later": {func(c *cluster) {
			c.do(updateDB)
			svc := *c.snap().ServiceByName("shop_web")
			svc.Spec.Update.FailureAction = api.FailureRollback
			c.commit(api.Change{Service: &svc})
			c.failClients("shop_web", false)
		}, []string{"shop_db d1", "shop_web v1"}},
		"its update pauses after two further releases": {func(c *cluster) {
			c.start(updateDB)
			c.do(change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_worker", Image: "w2"}})
			c.failClients("shop_web", false)
		}, []string{"shop_db d1", "shop_web v1"}},
		"its update succeeds later": {func(c *cluster) { c.do(updateDB) }, []string{"shop_db d2", "shop_web v2"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			worker := service("worker", "w1")
			worker.Replicas = 0
			c.do(deploy(service("db", "d1"), service("web", "v1"), worker))
			web := service("web", "v2")
			web.Update.Monitor = 5 * time.Minute
			c.start(deploy(service("db", "d1"), web, worker))
			c.run(time.Second)
			tt.act(c)
			c.run(10 * time.Minute)
			c.do(atomically(deploy(service("db", "d2"), service("web", "bad"), worker)))
			c.run(10 * time.Minute)
			equal(t, "tasks", tt.want, c.running())
		})
	}
}

func TestAtomicPassesAReleaseWhoseMigrationHasNotRun(t *testing.T) {
	stack := func(step, web, worker string) change.Deploy {
		migrate := homeless(service("migrate", step))
		return deploy(migrate, needing(service("web", web), "migrate", api.DependencyCompleted), service("worker", worker))
	}
	c := newCluster(t)
	c.labelNode("yes")
	c.do(stack("job-1", "v1", "w1"))
	c.labelNode("no")
	c.do(stack("job-2", "v2", "w2"))
	c.do(atomically(stack("job-2", "v2", "bad")))
	c.labelNode("yes")
	c.run(time.Minute)
	c.do(stack("job-2", "v2", "w3"))
	equal(t, "tasks", []string{"shop_web v2", "shop_worker w3"}, c.running())
	equal(t, "runs", []string{"job-1", "job-2"}, c.runsOf("shop_migrate"))
}

func TestForecastGoesPastAWaitForClients(t *testing.T) {
	c := newCluster(t)
	web := service("web", "v1")
	web.Replicas = 3
	c.do(deploy(web))
	web.Task.Image = "v2"
	web.Update.Delay = 10 * time.Second
	c.start(deploy(web))
	c.run(time.Second)
	c.failClients("shop_web", false)
	c.run(time.Minute)
	equal(t, "steps", 4, len(must(c.plan(resume("shop_web"))).Describe().Steps))
}

// The first task of a service may come long after its release.
func TestAtomicReturnsIfAServiceFailsOnceItHasANode(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "v1")))
	equal(t, "the deploy", "incomplete, incomplete", c.begin(atomically(deploy(service("web", "v2"), homeless(service("worker", "bad"))))).ends(2))
	c.labelNode("yes")
	c.run(time.Minute)
	equal(t, "tasks", []string{"shop_web v1"}, c.running())
}

func TestAtomicLeavesAFixWhileAnUnchangedDependencyCrashes(t *testing.T) {
	stack := func(db, version string) change.Deploy {
		return deploy(service("db", db), needing(service("web", version), "db", api.DependencyHealthy), service("worker", version))
	}
	c := newCluster(t)
	c.do(stack("d1", "v1"))
	c.spoil("shop_db")
	c.begin(atomically(stack("bad", "v2"))).await()
	c.run(11 * time.Minute)
	c.run(time.Minute) // the first step after the deadline
	equal(t, "tasks", []string{"shop_web v1", "shop_worker v2"}, c.running())
}

func TestAtomicReturnsBesideErrorsThatMayBeAnOutage(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "v1"), service("worker", "v1")))
	c.start(deploy(service("web", "v2"), service("worker", "v1")))
	c.failClients("shop_web", true)
	c.start(atomically(deploy(service("web", "v2"), service("worker", "bad"))))
	c.run(time.Minute)
	equal(t, "tasks", []string{"shop_web v1", "shop_worker v1"}, c.running())
}
