package change_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// endAll ends the running tasks in a state, and returns their number.
func (c *cluster) endAll(state api.TaskState) (n int) {
	for _, t := range api.Sorted(c.running) {
		c.report(c.snap().Tasks[t.ID], api.TaskStatus{State: state})
		n++
	}
	c.settle()
	return n
}

// A slot that is added again starts a task, however its last one has ended.
func TestAddedSlotRunsAgain(t *testing.T) {
	file := func(c *cluster, mode, more string) change.Edit {
		return c.file(fmt.Sprintf("services: {migrate: {image: app, deploy: {mode: %s, restart_policy: {condition: none}, %s}}}", mode, more))
	}
	deploy := func(c *cluster, mode string, n int) change.Edit { return file(c, mode, fmt.Sprint("replicas: ", n)) }
	scale := func(_ *cluster, _ string, n int) change.Edit {
		return change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_migrate": n}}}
	}
	constrain := func(c *cluster, mode string, n int) change.Edit {
		return file(c, mode, fmt.Sprintf("placement: {constraints: [node.hostname == n%d]}", 2-n))
	}
	for name, tc := range map[string]struct {
		mode       string
		first, set func(c *cluster, mode string, slots int) change.Edit
	}{
		"scale": {"replicated", deploy, scale}, "deploy": {"replicated", deploy, deploy},
		"scale a job": {"replicated-job", deploy, scale}, "deploy a job": {"replicated-job", deploy, deploy},
		"constraints": {"global", constrain, constrain},
	} {
		for _, end := range []api.TaskState{api.TaskComplete, api.TaskFailed} {
			t.Run(name+" "+string(end), func(t *testing.T) {
				c := newCluster(t, 2, 1)
				c.do(tc.first(c, tc.mode, 1))
				for round := range 3 {
					if n := c.endAll(end); n != 1 || len(c.running) > 0 {
						t.Fatalf("round %d: %d tasks have run, and %d followed; want 1 and 0", round, n, len(c.running))
					}
					for slots := range 2 { // the leader does not plan in between
						plan, err := c.plan(tc.set(c, tc.mode, slots))
						if err != nil {
							t.Fatal(err)
						}
						c.commit(plan.Changes...)
					}
					svc := c.snap().ServiceByName("shop_migrate")
					if completed, gaveUp := orchestrator.Ended(c.snap(), svc, find.Tasks(c.snap(), svc.ID)); completed > 0 || gaveUp {
						t.Fatalf("round %d: the last result counts for the new slot", round)
					}
					c.settle()
				}
			})
		}
	}
}

// A service that users run by scaling it from 0 to 1 keeps the logs of its runs, and each run has all its attempts.
func TestRunsByScale(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.file("services: {migrate: {image: app, deploy: {replicas: 0, restart_policy: {condition: on-failure, max_attempts: 1}}}}"))
	scale := func(n int) {
		c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_migrate": n}}})
	}
	for round := 1; round <= 2; round++ {
		scale(1)
		if runs := c.endAll(api.TaskFailed) + c.endAll(api.TaskFailed) + c.endAll(api.TaskFailed); runs != 2 {
			t.Errorf("round %d has %d attempts, want 2", round, runs)
		}
		scale(0)
		if kept := len(c.snap().Tasks); kept != 2*round {
			t.Errorf("%d tasks are kept after round %d", kept, round)
		}
	}
}

func TestOtherSlotsStayComplete(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.file(`services: {once: {image: app, restart: "no"}, each: {image: app, deploy: {mode: global-job}}}`))
	c.endAll(api.TaskComplete)
	c.do(availability("n1", api.AvailabilityDrain))
	c.do(availability("n1", api.AvailabilityActive))
	c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_once": 2}}})
	if started := api.Sorted(c.running); len(started) != 1 || started[0].Name() != "shop_once.2" {
		t.Errorf("want only shop_once.2 to run, got %+v", started)
	}
}

// Scaling neither starts nor removes an ended slot that stays. So it names the command that starts it.
func TestScaleNamesEndedSlot(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.file(`services: {once: {image: app, restart: "no"}}`))
	c.endAll(api.TaskComplete)
	scale := change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_once": 1}}}
	for _, want := range []string{"shop_once.1 has ended, and counts as a replica: `orch restart shop_once.1` runs it again", ""} {
		plan, err := c.plan(scale)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(plan.Consequences().Warnings, ""); got != want {
			t.Errorf("the warning is %q, want %q", got, want)
		}
		c.do(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_once.1"}}})
	}
}

// The warning does not depend on the command. An update runs the slot again, so it has none.
func TestDeployNamesEndedSlot(t *testing.T) {
	for image, want := range map[string]bool{"app": true, "app:2": false} {
		c := newCluster(t, 1, 1)
		c.do(c.file(`services: {once: {image: app, restart: "no"}}`))
		c.endAll(api.TaskComplete)
		plan, err := c.plan(c.file(fmt.Sprintf(`services: {once: {image: %q, restart: "no", deploy: {replicas: 2}}}`, image)))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(plan.Consequences().Warnings, ""); strings.Contains(got, "shop_once.1 has ended") != want {
			t.Errorf("%s: the warning is %q", image, got)
		}
	}
}

// A global job runs once on each node, also if its constraints have left the node out for a while.
func TestGlobalJobStaysComplete(t *testing.T) {
	c := newCluster(t, 2, 1)
	for round, tc := range []struct {
		constraint string
		runs       int
	}{{"node.hostname == n1", 1}, {"node.hostname == n2", 1}, {"node.hostname != n3", 0}} {
		c.do(c.file(fmt.Sprintf("services: {each: {image: app, deploy: {mode: global-job, placement: {constraints: [%s]}}}}", tc.constraint)))
		if n := c.endAll(api.TaskComplete); n != tc.runs {
			t.Errorf("round %d: %d tasks have run, want %d", round, n, tc.runs)
		}
	}
}
