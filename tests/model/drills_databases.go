package model

import (
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// misplacedFile has a database in an anonymous volume below its named one, as PostgreSQL 17 has with that mount.
func misplacedFile(volume string) string {
	return "services: {db: {image: 'db:1', volumes: ['data:/var/lib/postgresql', '" + databaseDir + "']}}\nvolumes: {data: " + volume + "}"
}

func rightlyPlacedFile(volume string) string {
	return "services: {db: {image: 'db:1', volumes: ['data:" + databaseDir + "']}}\nvolumes: {data: " + volume + "}"
}

// reportDatabaseFiles adds what a node finds if a server has an anonymous volume at its directory.
func (c *container) reportDatabaseFiles() {
	if m := dataMountOf(c); m == nil || m.Source != "" {
		return
	}
	var others []string
	for _, m := range c.task.Spec.Mounts {
		if m.NamedVolume() {
			others = append(others, m.Target)
		}
	}
	c.state.AnonymousVolumes = databaseDir
	c.state.Files = api.VolumeFiles{Filled: databaseDir, Empty: api.JoinMountPoints(others)}
}

// deployMisplaced creates a database that writes beside its volume. The deploy fails, and the database runs.
func (d drilling) deployMisplaced(volume string) {
	deploy := d.deployText(misplacedFile(volume))
	d.mustSay(deploy, "mount shop_data at "+databaseDir)
	d.holds(successIsTrue, "the deploy of a misplaced database fails", deploy.status == 1)
}

var databaseDrills = []drill{
	{code: api.ProblemDatabaseMisplaced, name: "correct the mount", run: func(d drilling) {
		d.deployMisplaced("{}")
		d.follow("mount shop_data at "+databaseDir, func(overview.Problem) {
			d.mustSucceed(d.deployText(rightlyPlacedFile("{}")))
		})
	}},
	{name: "a misplaced database does not move with its volume", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.deployMisplaced("{}") })
		plan := d.must("node drain n2 --plan")
		d.mustSay(plan, "Only then can its named volumes leave that node")
		d.check("the plan advises no move", !strings.Contains(plan.stdout+plan.stderr, "--move-volumes"))
		d.mustFail("without the database in the anonymous volume", "volume move shop_data --node n3 --yes")
		d.mustFail("without the database in the anonymous volume", "node drain n2 --move-volumes --yes")
		d.holds(staysWithFiles, "the database is on n2", d.serversMachine() == d.node(2))
		d.mustSucceed(d.deployText(rightlyPlacedFile("{}")))
		d.must("volume move shop_data --node n3 --yes")
	}},
	{name: "a misplaced database does not fail over", mirrors: true, managers: 3, run: func(d drilling) {
		const mirrored = "{x-orch: {copies: 2, size: 400m}}"
		d.deployMisplaced(mirrored)
		d.sleep(d.ctx, 20*time.Second)
		home := d.serversMachine()
		d.door = new(on(d.machineOf(d.anyMirror().Second.Node)))
		home.powerOff()
		d.sleep(d.ctx, time.Minute)
		d.holds(staysWithFiles, "no server runs", !d.anyServerRuns())
		home.powerOn()
		d.expectRunning("shop_db", "db:1")
		d.holds(staysWithFiles, "the database is with its files", d.serversMachine() == home)

		d.sleep(d.ctx, time.Minute)
		home.powerOff()
		d.sleep(d.ctx, time.Minute)
		d.mustSay(d.must("why shop_db.1"), "first mount a named volume at "+databaseDir)
		d.mustSucceed(d.deployText(rightlyPlacedFile(mirrored), "--detach"))
		d.sleep(d.ctx, time.Minute)
		d.holds(staysWithFiles, "no server runs without the copy", !d.anyServerRuns())
		d.mustSay(d.must("why shop_db.1"), "orch volume forget shop_data")
		d.must("volume forget shop_data")
		d.expectRunning("shop_db", "db:1")
		d.check("it runs on another node", d.anyServerRuns())
		home.powerOn()
	}},
}

func (d drilling) anyServerRuns() bool {
	for _, c := range d.allContainers() {
		if c.isRunning() && dataMountOf(c) != nil {
			return true
		}
	}
	return false
}
