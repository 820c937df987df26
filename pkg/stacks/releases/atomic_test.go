package releases

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

func atomically(d change.Deploy) change.Deploy {
	d.Atomic = true
	return d
}

// outcomes is history without the reasons.
func (c *cluster) outcomes() (lines []string) {
	for _, line := range c.history() {
		lines = append(lines, strings.Join(strings.SplitN(line, ": ", 3)[:2], ": "))
	}
	return lines
}

// running returns the service and the image of each running task.
func (c *cluster) running() (tasks []string) {
	for _, t := range c.snap().Tasks {
		if t.Status.State == api.TaskRunning {
			tasks = append(tasks, t.ServiceName+" "+t.Spec.Image)
		}
	}
	slices.Sort(tasks)
	return tasks
}

func (c *cluster) lastRelease() api.Release {
	all := must(List(c.snap()))
	return all[len(all)-1]
}

// runsOf returns the image of each task of a service that has had a node, sorted.
func (c *cluster) runsOf(name string) (images []string) {
	for _, t := range c.snap().Tasks {
		if t.ServiceName == name && t.Status.State != api.TaskPending {
			images = append(images, t.Spec.Image)
		}
	}
	slices.Sort(images)
	return images
}

func scheduled(image string) api.ServiceSpec {
	spec := service("report", image)
	spec.Job = &api.JobSpec{}
	return spec
}

func TestAtomicReturnsTheWholeStack(t *testing.T) {
	for _, action := range []api.FailureAction{api.FailurePause, api.FailureRollback, api.FailureContinue} {
		t.Run(string(action), func(t *testing.T) {
			c := newCluster(t)
			c.do(withFile(deploy(service("worker", "w1"), service("web", "v1"), scheduled("job-r1"), service("old", "o1")), api.ClassSecret, "key", "first"))
			web := service("web", "bad")
			web.Update.FailureAction = action
			c.do(atomically(withFile(deploy(service("worker", "w2"), web, scheduled("job-r2"), service("new", "n1")), api.ClassSecret, "key", "second")))
			c.run(time.Hour)
			equal(t, "tasks", []string{"shop_old o1", "shop_web v1", "shop_worker w1"}, c.running())
			equal(t, "the secret", []string{"first"}, c.contents("shop_worker"))
			equal(t, "the job", "job-r1", c.snap().ServiceByName("shop_report").Spec.Task.Image)
			last := c.lastRelease()
			last.At, last.Images = time.Time{}, nil
			equal(t, "the return", api.Release{
				Stack: "shop", Number: 3, RollbackTo: 1, ReturnsFrom: 2, Outcome: api.ReleaseSucceeded, Message: "automatic, because release 2 has failed",
			}, last)
		})
	}
}

func TestAtomicHistories(t *testing.T) {
	web := func(image string) change.Deploy { return deploy(service("web", image)) }
	canary := service("web", "bad")
	canary.Canary = &api.Canary{}
	for name, tt := range map[string]struct {
		act         func(c *cluster)
		want        []string // after "1 v1: succeeded"
		wantRunning string
	}{
		"a good release stays": {func(c *cluster) { c.do(atomically(web("v2"))) }, []string{"2 v2: succeeded"}, "v2"},
		"without the flag":     {func(c *cluster) { c.do(web("bad")) }, []string{"2 bad: failed"}, ""},
		"a canary":             {func(c *cluster) { c.do(atomically(deploy(canary))) }, []string{"2 bad: rolled back", "3 v1 to 1: succeeded"}, "v1"},
		"twice": {
			func(c *cluster) { c.do(atomically(web("bad"))); c.do(atomically(web("bad"))) },
			[]string{"2 bad: rolled back", "3 v1 to 1: succeeded", "4 bad: rolled back", "5 v1 to 3: succeeded"}, "v1",
		},
		"past a failed and a superseded release": {
			func(c *cluster) { c.do(web("bad")); c.do(web("slow")); c.do(atomically(web("bad"))) },
			[]string{"2 bad: failed", "3 slow: superseded", "4 bad: rolled back", "5 v1 to 1: succeeded"}, "v1",
		},
		"past a release that a user has undone": {
			func(c *cluster) {
				c.do(web("v2"))
				c.start(must(planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop"})).Deploy)
				c.do(atomically(web("bad")))
			},
			[]string{"2 v2: succeeded", "3 v1 to 1: superseded", "4 bad: rolled back", "5 v1 to 1: succeeded"}, "v1",
		},
		"a later deploy takes over": {
			func(c *cluster) { c.do(atomically(web("slow"))); c.do(web("bad")) }, []string{"2 slow: superseded", "3 bad: failed"}, "",
		},
		"an unchanged deploy adopts a release under way": {
			func(c *cluster) { c.do(web("slow")); c.do(atomically(web("slow"))) }, []string{"2 slow: rolled back", "3 v1 to 1: succeeded"}, "v1",
		},
		"an unchanged deploy after a success": {func(c *cluster) { c.do(atomically(web("v1"))) }, nil, "v1"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.do(web("v1"))
			tt.act(c)
			c.run(20 * time.Minute)
			equal(t, "history", append([]string{"1 v1: succeeded"}, tt.want...), c.outcomes())
			equal(t, "tasks", tt.wantRunning, strings.TrimPrefix(strings.Join(c.running(), ", "), "shop_web "))
		})
	}
}

func TestAtomicReturnsFromAPausedReleaseThatIsTriedAgain(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "v1")))
	c.do(deploy(service("web", "bad")))
	c.do(atomically(deploy(service("web", "bad"))))
	equal(t, "tasks", []string{"shop_web v1"}, c.running())
	equal(t, "the target", 1, c.lastRelease().RollbackTo)
}

func TestAtomicLeavesAFirstDeploy(t *testing.T) {
	c := newCluster(t)
	c.do(atomically(deploy(service("db", "d1"), service("web", "bad"))))
	equal(t, "why", "there is no automatic return: this is the stack's first release", c.lastRelease().NotReturned)
	c.do(atomically(deploy(service("db", "d2"), service("web", "bad"), service("worker", "bad"))))
	equal(t, "why", "there is no automatic return: no earlier release has succeeded", c.lastRelease().NotReturned)
	equal(t, "tasks", []string{"shop_db d2"}, c.running())
}

func TestAtomicLeavesALaterRelease(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "v1")))
	c.isLate = true
	c.do(atomically(deploy(service("web", "bad"))))
	c.start(deploy(service("web", "v3")))
	c.isLate = false
	c.run(time.Minute)
	equal(t, "tasks", []string{"shop_web v3"}, c.running())
	equal(t, "why", "there is no automatic return: release 3 has changed the stack since", must(List(c.snap()))[1].NotReturned)
}

func TestAtomicAfterErrorsOfClients(t *testing.T) {
	for name, tt := range map[string]struct {
		isUnpaired, isExplicit bool
		want                   string
	}{
		"beside old tasks":           {want: "v1"},
		"perhaps an outage":          {isUnpaired: true, want: "v2"},
		"an explicit fail_on_errors": {isUnpaired: true, isExplicit: true, want: "v1"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.do(deploy(service("web", "v1")))
			web := service("web", "v2")
			web.FailOnErrors = tt.isExplicit
			c.start(atomically(deploy(web)))
			c.run(time.Second)
			c.failClients("shop_web", tt.isUnpaired)
			c.run(time.Minute)
			equal(t, "tasks", []string{"shop_web " + tt.want}, c.running())
		})
	}
}

func TestFailedReturnIsNotReturned(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("web", "v1")))
	c.breaks = "v1"
	c.do(atomically(deploy(service("web", "bad"))))
	c.do(atomically(deploy(service("db", "d1"), service("web", "v1"))))
	c.run(20 * time.Minute)
	equal(t, "history", []string{"1 v1: succeeded", "2 bad: rolled back", "3 v1 to 1: failed", "4 d1: rolled back", "5 to 1: failed"}, c.outcomes())
}

func TestAtomicRecordsWhyItCannotReturn(t *testing.T) {
	c := newCluster(t)
	published := service("web", "v1")
	published.Ports = []api.Port{{Protocol: api.TCP, Published: 80, Target: 80}}
	c.do(deploy(published))
	c.do(atomically(deploy(service("web", "slow"))))
	published.Name, published.Networks = "blog_web", []string{"blog_default"}
	c.do(change.Deploy{DeployRequest: &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{published}, Networks: []api.NetworkSpec{{Name: "blog_default"}}}})
	c.run(20 * time.Minute)
	last := c.lastRelease()
	if last.Number != 2 || !strings.Contains(last.NotReturned, "rollback --to 1 shop") || !strings.Contains(last.NotReturned, "blog_web") {
		t.Fatalf("the last release is %+v", last)
	}
	c.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"blog"}}})
	c.do(atomically(deploy(service("web", "slow"))))
	c.run(20 * time.Minute)
	equal(t, "tasks after another try", []string{"shop_web v1"}, c.running())
}

// migrating returns a stack in which web and the others wait for a step. kind changes the step.
func migrating(step, web string, kind func(*api.ServiceSpec), others ...api.ServiceSpec) change.Deploy {
	migrate := service("web-pre-start-1", step)
	migrate.Restart.Condition = api.RestartNone
	kind(&migrate)
	specs := append([]api.ServiceSpec{service("web", web)}, others...)
	for i := range specs {
		specs[i].DependsOn = []api.Dependency{{Service: migrate.Name, Condition: api.DependencyCompleted}}
	}
	return deploy(append(specs, migrate)...)
}

func TestAtomicRunsNoStepAgain(t *testing.T) {
	const step = "shop_web-pre-start-1"
	kinds := map[string]func(*api.ServiceSpec){
		"job":        func(*api.ServiceSpec) {},
		"global job": func(s *api.ServiceSpec) { s.Mode, s.Replicas = api.ModeGlobalJob, 0 },
		"service":    func(s *api.ServiceSpec) { s.Mode = api.ModeReplicated },
		"pre_start":  func(s *api.ServiceSpec) { s.PreStartStep = &api.PreStartStep{Of: "shop_web"} },
	}
	for name, kind := range kinds {
		for _, images := range [][2]string{{"job-2", "bad"}, {"job-bad", "v2"}} {
			t.Run(name+" "+images[0], func(t *testing.T) {
				c := newCluster(t)
				good := func() change.Deploy { return migrating("job-1", "v1", kind, service("pruned", "p1")) }
				c.do(good())
				c.do(atomically(migrating(images[0], images[1], kind)))
				c.run(20 * time.Minute)
				last := c.lastRelease()
				equal(t, "the return", "succeeded: automatic, because release 2 has failed; the effect of "+step+" stays", string(last.Outcome)+": "+last.Message)
				equal(t, "stays", []string{step}, last.Stays)
				svc := c.snap().ServiceByName(step)
				completed, gaveUp := orchestrator.Ended(c.snap(), svc, find.Tasks(c.snap(), svc.ID))
				if svc.Spec.Task.Image != "job-1" || completed != 1 || gaveUp {
					t.Errorf("the step has the image %s, %d complete slots, and gave up: %v", svc.Spec.Task.Image, completed, gaveUp)
				}
				c.do(good())
				c.do(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_web"}}})
				equal(t, "tasks", []string{"shop_pruned p1", "shop_web v1"}, c.running())
				equal(t, "the restart", api.UpdateCompleted, c.snap().ServiceByName("shop_web").Update.State)
				equal(t, "runs", []string{"job-1", images[0]}, c.runsOf(step))

				c.do(atomically(migrating("job-3", "v3", kind)))
				equal(t, "tasks of the fix", []string{"shop_web v3"}, c.running())
				if !slices.Contains(c.runsOf(step), "job-3") {
					t.Errorf("the fix has not run its step: %v", c.runsOf(step))
				}
			})
		}
	}
}

// The image "long" runs until the test ends it.
func TestAtomicLetsARunningMigrationEnd(t *testing.T) {
	const step = "shop_web-pre-start-1"
	asService := func(s *api.ServiceSpec) { s.Mode = api.ModeReplicated }
	stack := func(migration, web, worker string) change.Deploy {
		d := migrating(migration, web, asService)
		d.Services = append(d.Services, service("worker", worker))
		return d
	}
	c := newCluster(t)
	c.do(stack("job-1", "v1", "w1"))
	c.do(atomically(stack("long", "v2", "bad")))
	equal(t, "tasks meanwhile", []string{"shop_web v1", step + " long", "shop_worker w1"}, c.running())
	c.endLong(api.TaskComplete, "")
	equal(t, "runs", []string{"job-1", "long"}, c.runsOf(step))
	equal(t, "the return", api.ReleaseSucceeded, c.lastRelease().Outcome)
	equal(t, "stays", []string{step}, c.lastRelease().Stays)
}

func TestAtomicRunsNoScriptAgainThatNobodyAwaits(t *testing.T) {
	stack := func(seed, server, web string) change.Deploy {
		specs := []api.ServiceSpec{service("seed", seed), service("server", server), service("web", web)}
		specs[0].Mode = api.ModeReplicated
		specs[0].Restart.Condition = api.RestartNone
		specs[1].Restart.Condition = api.RestartNone
		return deploy(specs...)
	}
	c := newCluster(t)
	c.do(stack("job-1", "s1", "v1"))
	c.do(atomically(stack("job-2", "s2", "bad")))
	equal(t, "tasks", []string{"shop_server s1", "shop_web v1"}, c.running())
	equal(t, "runs", []string{"job-1", "job-2"}, c.runsOf("shop_seed"))
	equal(t, "stays", []string{"shop_seed"}, c.lastRelease().Stays)
}

func TestAtomicKeepsTheGuards(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("db", "d1"), service("web", "v1")))
	db, web := service("db", "d2"), service("web", "bad")
	db.Networks = []string{"shop_back"}
	web.Networks = []string{"shop_back", "shop_default"}
	web.Reach = &api.Reach{}
	next := atomically(deploy(db, web))
	next.Networks = append(next.Networks, api.NetworkSpec{Name: "shop_back", Internal: true})
	c.do(next)
	equal(t, "tasks", []string{"shop_db d1", "shop_web v1"}, c.running())
	equal(t, "the networks of db", db.Networks, c.snap().ServiceByName("shop_db").Spec.Networks)
	equal(t, "the networks of web", web.Networks, c.snap().ServiceByName("shop_web").Spec.Networks)
	equal(t, "the reach of web", web.Reach, c.snap().ServiceByName("shop_web").Spec.Reach)
	if n := c.snap().NetworkByName("shop_back"); n == nil || n.Removing || !n.Internal {
		t.Errorf("the internal network is %+v", n)
	}
}

// endLong ends the running tasks of the image "long".
func (c *cluster) endLong(state api.TaskState, message string) {
	for _, task := range api.Sorted(c.snap().Tasks) {
		if task.Spec.Image == "long" && task.Status.State == api.TaskRunning {
			ended := *task
			ended.Status.State = state
			ended.Status.Message = message
			c.commit(api.Change{Task: &ended})
		}
	}
	c.run(time.Minute)
}

// The fix of a returned release usually has the same migration.
func TestFixAfterAReturnHasItsMigration(t *testing.T) {
	const step = "shop_web-pre-start-1"
	for name, mode := range map[string]api.Mode{"service": api.ModeReplicated, "job": api.ModeReplicatedJob} {
		stack := func(migration, web, worker string) change.Deploy {
			d := migrating(migration, web, func(s *api.ServiceSpec) { s.Mode = mode })
			d.Services = append(d.Services, service("worker", worker))
			return d
		}
		t.Run(name+" has completed", func(t *testing.T) {
			c := newCluster(t)
			c.do(stack("job-1", "v1", "w1"))
			c.do(atomically(stack("long", "v2", "bad")))
			c.endLong(api.TaskComplete, "")
			c.do(stack("long", "v2", "w2"))
			equal(t, "runs", []string{"job-1", "long"}, c.runsOf(step))
			equal(t, "tasks", []string{"shop_web v2", "shop_worker w2"}, c.running())
		})
		t.Run(name+" has failed", func(t *testing.T) {
			c := newCluster(t)
			c.do(stack("job-1", "v1", "w1"))
			deploy := c.begin(atomically(stack("long", "v2", "bad")))
			c.run(time.Minute)
			c.endLong(api.TaskFailed, "exit code 1")
			equal(t, "the note", "the whole stack is back at release 1; "+step+" has failed, and may be half done: exit code 1", deploy.await().Note)
			c.do(stack("long", "v2", "w2"))
			equal(t, "tasks while it runs again", []string{"shop_web v1", step + " long", "shop_worker w2"}, c.running())
		})
	}
}
