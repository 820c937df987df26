package model

import (
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// migrationDrills have commands that meet a running migration. watchMigrations checks its containers.
var migrationDrills = []drill{
	{name: "a deploy waits for a migration", run: func(d drilling) {
		d.beginMigration(shopWithMigration("migrate", 1, 30))
		d.mustWaitForMigration(d.deployText(shopWithMigration("migrate", 2, 1)))
		d.expectRunning("shop_web", "app:2")
	}},
	{name: "a deploy waits for a migration that it renames", run: func(d drilling) {
		d.beginMigration(shopWithMigration("migrate", 1, 30))
		d.mustWaitForMigration(d.deployText(shopWithMigration("schema", 2, 1), "--prune"))
		d.expectRunning("shop_web", "app:2")
	}},
	{name: "a deploy waits for a step of pre_start", run: func(d drilling) {
		const file = "services: {web: {image: 'app:%d', pre_start: [{command: [sleep, '%d']}]}}"
		d.beginMigration(fmt.Sprintf(file, 1, 30))
		d.mustWaitForMigration(d.deployText(fmt.Sprintf(file, 2, 1)))
		d.expectRunning("shop_web", "app:2")
	}},
	{name: "a deploy waits for a migration with triggers", run: func(d drilling) {
		const file = "jobs: {migrate: {image: 'app:%[2]d', command: [sleep, '%[3]d'], triggers: {manual: true}}}\n" +
			"services: {web: {image: 'app:%[2]d', depends_on: {%[1]s: {condition: service_completed_successfully}}}}"
		d.beginMigration(fmt.Sprintf(file, "migrate", 1, 30))
		renamed := strings.Replace(file, "{migrate:", "{schema:", 1)
		d.mustWaitForMigration(d.deployText(fmt.Sprintf(renamed, "schema", 2, 1), "--prune"))
		d.expectRunning("shop_web", "app:2")
	}},
	{name: "a rollback does not wait for a migration", run: func(d drilling) {
		d.mustSucceed(d.deployText(shopWithMigration("migrate", 1, 1)))
		migration := d.beginMigration(shopWithMigration("migrate", 2, 60))
		d.must("stack rollback --detach shop")
		d.sleep(d.ctx, 20*time.Second)
		d.holds(migrationEnds, "the migration still runs", migration.isRunning())
		d.holds(migrationEnds, "web is back", !d.state.ServiceByName("shop_web").Update.Running())
		d.expectRunning("shop_web", "app:1")
	}},
	{name: "a drain waits for a migration", run: func(d drilling) {
		migration := d.beginMigration(shopWithMigration("migrate", 1, 30))
		d.mustWaitForMigration(d.must("node drain %v", migration.machine))
		d.holds(migrationEnds, "the migration has succeeded", !migration.isRunning() && migration.state.ExitCode == 0)
	}},
	{name: "a drain waits for a migration on its updated database", run: func(d drilling) {
		const file = `services:
  db: {image: 'db:%d', volumes: ['data:/data'], deploy: {update_config: {monitor: 20s}}}
  migrate: {image: 'app:%[1]d', command: [sleep, '%d'], depends_on: [db]}
  web: {image: 'app:%[1]d', depends_on: {migrate: {condition: service_completed_successfully}}}
volumes: {data: {}}
`
		d.mustSucceed(d.deployText(fmt.Sprintf(file, 1, 1)))
		migration := d.beginMigration(fmt.Sprintf(file, 2, 30))
		node := d.running("shop_db")[0].machine
		d.mustWaitForMigration(d.must("node drain %v", node))
		d.holds(migrationEnds, "the migration has succeeded", !migration.isRunning() && migration.state.ExitCode == 0)
		d.must("node activate %v", node)
	}},
	{name: "a shutdown waits for a migration", run: func(d drilling) {
		var migration *container
		d.onlyOn(d.node(2), func() { migration = d.beginMigration(shopWithMigration("migrate", 1, 25)) })
		d.node(2).shutDown()
		d.sleep(d.ctx, time.Minute)
		d.holds(migrationEnds, "the migration has succeeded", !migration.isRunning() && migration.state.ExitCode == 0)
		d.node(2).powerOn()
	}},
	{name: "a planned reboot waits for a migration", run: func(d drilling) {
		var migration *container
		d.onlyOn(d.node(2), func() { migration = d.beginMigration(shopWithMigration("migrate", 1, 100)) })
		run := d.newRebootRun()
		run.plan(d.node(2))
		d.holds(migrationEnds, "the run says what it waits for", strings.Contains(run.await(api.RebootTake, d.node(2)), "the end of the migration shop_"))
		d.holds(migrationEnds, "the machine has its turn afterwards", run.await(api.RebootTake, d.node(2)) == "")
		d.holds(migrationEnds, "the migration has succeeded", !migration.isRunning() && migration.state.ExitCode == 0)
		run.await(api.RebootGiveBack, d.node(2))
	}},
	{name: "a hung migration is stopped", run: func(d drilling) {
		migration := d.beginMigration(shopWithMigration("migrate", 1, 100_000))
		waiting := d.deployText(shopWithMigration("schema", 2, 1), "--prune", "--detach")
		d.typeAdvised(waiting.stderr, "orch restart")
		d.expectRunning("shop_web", "app:2")
		d.holds(adviceMends, "the migration has stopped", !migration.isRunning())
	}},
}

func shopWithMigration(name string, version, seconds int) string {
	return section("services",
		name, fmt.Sprintf("{image: 'app:%d', command: [sleep, '%d']}", version, seconds),
		"web", fmt.Sprintf("{image: 'app:%d', depends_on: {%s: {condition: service_completed_successfully}}}", version, name))
}

// beginMigration deploys a file without waiting, and returns the container of its migration.
func (d drilling) beginMigration(file string) (migration *container) {
	d.mustSucceed(d.deployText(file, "--detach"))
	d.expect("the migration runs", func() bool {
		for _, c := range d.allContainers() {
			if t := d.state.Tasks[c.task.ID]; c.isRunning() && c.program().lasts > 0 && t.Status.State == api.TaskRunning {
				migration = c
			}
		}
		return migration != nil
	})
	return migration
}

func (d drilling) mustWaitForMigration(c *command) {
	d.mustSucceed(c)
	d.holds(migrationEnds, c.String()+" says what it waits for", strings.Contains(c.stdout, "waits for the end of the migration shop_"))
}
