package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/progress"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
)

// outcomeOf returns what the command of a restore gets when it waits for the services.
func (c *cluster) outcomeOf(restore *api.Transfer) api.Outcome {
	goal := api.Goal{Services: map[string]api.Aim{}}
	for _, name := range restore.Services {
		goal.Services[name] = api.AimRepaired
	}
	return progress.Of(progress.NewView(c.snap(), c.snap().Index, c.now), progress.Change{Goal: goal, At: restore.Ended}).Outcome
}

func (c *cluster) pass(d time.Duration) {
	c.now = c.now.Add(d)
	c.settle()
}

func TestFailedMigrationFailsTheStackRestore(t *testing.T) {
	for name, rules := range map[string]string{
		"default":  "",
		"no retry": "restart: 'no', ",
		"rollback": "restart: 'no', deploy: {update_config: {failure_action: rollback}}, ",
		"continue": "restart: 'no', deploy: {update_config: {failure_action: continue}}, ",
		"job":      "deploy: {mode: replicated-job}, ",
	} {
		t.Run(name, func(t *testing.T) {
			c := twoStacks(t, production, strings.Replace(stagingApp, "migrate: {", "migrate: {"+rules, 1))
			restore := c.until(api.TransferDone, intoStaging())
			for range 5 {
				if got := c.outcomeOf(restore); got.Phase.Reached() {
					t.Fatalf("without its migration, the restore is %s", got.Phase)
				}
				c.end("staging_migrate", api.TaskFailed)
				c.pass(time.Minute)
			}
			if got := c.outcomeOf(restore); got.Phase != api.PhaseFailed {
				t.Errorf("the outcome is %+v", got)
			}
		})
	}
}

func TestNewLeaderContinuesAStackRestore(t *testing.T) {
	c := twoStacks(t, production, stagingApp)
	restore := c.until(api.TransferCopying, intoStaging())
	for !restore.Phase.Ended() {
		c.planner = reconcile.Planner{Steps: c.features.Steps()}
		c.settle()
		restore, _ = transferRecords.Get(c.snap(), restore.ID)
		c.step(restore, nil)
	}
	for _, step := range []string{"migrate", "web-pre-start-1"} {
		c.planner = reconcile.Planner{Steps: c.features.Steps()}
		c.pass(time.Minute)
		if got := c.outcomeOf(restore); got.Phase != api.PhaseUnderWay {
			t.Errorf("while %s runs, the outcome is %+v", step, got)
		}
		c.end("staging_"+step, api.TaskComplete)
	}
	c.pass(time.Minute)
	if got := c.outcomeOf(restore); got.Phase != api.PhaseDone {
		t.Errorf("the outcome is %+v", got)
	}
}

// The data of the first restore still lacks its migration.
func TestCanceledStackRestoreKeepsEarlierHolds(t *testing.T) {
	c := twoStacks(t, production, stagingApp)
	c.until(api.TransferDone, intoStaging())
	c.end("staging_migrate", api.TaskFailed)
	c.step(c.until(api.TransferStopping, intoStaging()), api.Errorf(api.CodeConflict, "canceled"))
	c.pass(time.Hour)
	c.stagingRuns("db", "store")
}

// The last phase cannot be canceled, so it must not wait for a node that the user has given up.
func TestStackRestoreEndsWithoutALostTarget(t *testing.T) {
	for _, tt := range []struct{ node, volume, stays string }{{"n2", "staging_data", "store"}, {"n3", "staging_files", "db"}} {
		for how, giveUp := range map[string]func(*cluster) error{
			"node rm": func(c *cluster) error {
				return c.edit(change.RemoveNode{Node: api.NodeID(tt.node), Volumes: api.VolumesAwaited})
			},
			"volume forget": func(c *cluster) error { return c.forget(tt.volume) },
		} {
			t.Run(how+" on "+tt.node, func(t *testing.T) {
				c := twoStacks(t, production, stagingApp)
				restore := c.until(api.TransferInstalling, intoStaging())
				c.setState(api.NodeID(tt.node), api.NodeDown)
				c.step(restore, checkViable(c.snap(), restore))
				c.stagingRuns()
				c.must(giveUp(c))
				for range 2 {
					c.step(restore, checkViable(c.snap(), restore))
				}
				if restore.Phase != api.TransferDone || !strings.Contains(strings.Join(restore.Warnings, "\n"), tt.volume+" was not restored") {
					t.Fatalf("the restore is %s (%s), with the warnings %q", restore.Phase, restore.Error, restore.Warnings)
				}
				if got := strings.Join(c.running(), " "); !strings.Contains(got, "staging_"+tt.stays) || strings.Contains(got, "staging_web") {
					t.Errorf("running: %s", got)
				}
			})
		}
	}
}
