package model

import (
	"strings"
	"time"
)

// inOutage returns a drill's step that deploys the stack site, and then runs some damages and acts.
func inOutage(l layout, steps ...func(*site)) func(drilling) {
	return func(d drilling) {
		st := d.openSite(l)
		st.file.condition = "service_healthy" // a crash loop meets service_started now and then
		defer st.close()
		if !st.start() {
			d.violate(soundModel, "the stack site does not start")
		}
		for _, run := range steps {
			if d.ctx.Err() == nil {
				run(st)
			}
		}
	}
}

// outageDrills are the shortest outages that show each rule.
var outageDrills = []drill{
	{name: "an update passes a slot without a node", run: inOutage(onePerNode, (*site).loseOtherNode, (*site).shipFix)},
	{name: "a restart passes a slot without a port", run: inOutage(portOnNode, (*site).loseOtherNode, (*site).restartWeb)},
	{name: "an update passes a slot without its volume", run: inOutage(volumePerSlot, (*site).loseOtherNode, (*site).shipFix)},
	{name: "an update passes a slot without room", run: inOutage(twoTasksOnNode, (*site).loseOtherNode, (*site).shipFix)},
	{name: "a database keeps its room", run: inOutage(twoTasksOnNode, (*site).loseOtherNode, (*site).crashDB)},
	{name: "two rollbacks undo a release", run: inOutage(anywhere, (*site).undoRelease)},
	{name: "a rollback frees no waiting update", run: inOutage(anywhere, (*site).undoFailedDeploy)},
	{name: "a rollback undoes ports alone", run: inOutage(anywhere, (*site).undoPorts)},
	{name: "a fix passes a dependency", run: inOutage(anywhere, (*site).breakOnlyDB, (*site).followNoDeps)},
	{name: "no flag passes a migration", run: blockedByMigration},
	{name: "a rollback passes a dependency", run: inOutage(anywhere, (*site).breakOnlyDB, (*site).rollBackWeb)},
	{name: "a restart keeps both versions of a paused update", run: inOutage(anywhere, (*site).pauseUpdate, (*site).restartEachVersion)},
	{name: "a repair succeeds", run: inOutage(anywhere, (*site).breakAll, (*site).repairDB)},
	{name: "a repair resumes an update", run: inOutage(anywhere, (*site).pauseUpdate, (*site).breakAll, (*site).repairDB)},
	{name: "a slow repair resumes an update", run: inOutage(anywhere, (*site).pauseUpdate, (*site).breakAll, (*site).repairSlowly)},
	{name: "a scale-down spreads", run: inOutage(anywhere, (*site).crowdLowSlots, (*site).scaleDown)},
	{name: "a deploy names the update that it resumes", run: inOutage(anywhere, (*site).pauseUpdate, (*site).scaleByDeploy)},
	{name: "a paused service scales", run: inOutage(anywhere, (*site).pauseUpdate, (*site).scaleWeb)},
	{name: "a dead node does not answer", run: inOutage(anywhere, (*site).loseOtherNode, (*site).shipFix)},
}

// loseOtherNode kills a worker that does not have the database.
func (st *site) loseOtherNode() {
	st.lose(pick(st.step, st.machinesWhere(func(m *machine) bool { return !m.manages() && !st.hosts(m, siteDB) })))
}

func (st *site) breakOnlyDB() { st.crashLoop(false) }
func (st *site) breakAll()    { st.crashLoop(true) }

// followNoDeps types an update that waits for the database, and then does what the update advises.
func (st *site) followNoDeps() {
	st.file.web = st.nextTag()
	waiting := st.orch("service update --image app:%s %s", st.file.web, siteWeb)
	for _, lines := range commandsIn(waiting.stdout + waiting.stderr) {
		if strings.Contains(lines[0], "--no-deps") {
			st.ship(st.line("%s", lines[0]), goal{siteWeb: "app:" + st.file.web})
			return
		}
	}
	st.violate(adviceMends, "%v does not advise --no-deps:\n%s%s", waiting, waiting.stdout, waiting.stderr)
}

// restartEachVersion restarts web, whose update a user has paused. Each slot must keep its image.
func (st *site) restartEachVersion() {
	st.sleep(st.ctx, 10*time.Second) // the last replaced task ends
	before := st.running(siteWeb)
	st.restartWeb()
	for _, c := range before {
		if st.lacking(siteWeb, []int{c.task.Slot}, c.task.Spec.Image) != 0 {
			st.violate(changeStaysBack, "after the restart, the slot of %v does not run %s", c, c.task.Spec.Image)
		}
	}
}

// repairSlowly holds up the database's engine, so that healing starts a task of web before the repair has ended.
func (st *site) repairSlowly() {
	engine := st.machinesWhere(st.hasData)[0].engine
	engine.setHung(true)
	st.spawn(func() {
		st.sleep(st.ctx, 15*time.Second)
		engine.setHung(false)
	})
	st.repairDB()
}

// crowdLowSlots puts web's first two slots on one machine, and further ones on the others.
func (st *site) crowdLowSlots() {
	d := drilling{step: st.step}
	d.must("service scale %s=0", siteWeb)
	d.onlyOn(d.node(1), func() {
		d.must("service scale %s=2", siteWeb)
		d.must("service scale %s=6", siteWeb)
	})
	d.must("rebalance")
	st.sleep(st.ctx, restTime)
}

// blockedByMigration deploys while the database's node is dead. --no-deps would not help web, so nobody may advise it.
func blockedByMigration(d drilling) {
	file := func(tag string) string {
		return section("services",
			"db", "{image: 'db:1', deploy: {placement: {constraints: [node.hostname == n3]}}}",
			"migrate", "{image: 'app:"+tag+"', command: 'true', depends_on: [db]}",
			"web", "{image: 'app:"+tag+"', depends_on: {db: {condition: service_started}, migrate: {condition: service_completed_successfully}}}")
	}
	d.mustSucceed(d.deployText(file("1")))
	d.node(3).powerOff()
	d.sleep(d.ctx, lossTime)
	blocked := d.deployText(file("2"))
	d.mustSay(blocked, "service shop_web waits for a dependency that is down (shop_db): its migration")
	d.check("no flag is advised for web", !strings.Contains(blocked.stderr, "--no-deps shop_web"))
	d.orch("service update --detach --no-deps shop_web")
	d.sleep(d.ctx, time.Minute)
	for _, c := range d.running("shop_web") {
		if c.task.Spec.Image != "app:1" {
			d.violate(changeStaysBack, "%v runs %s before its migration", c, c.task.Spec.Image)
		}
	}
	d.node(3).powerOn()
	d.expectRunning("shop_web", "app:2")
}
