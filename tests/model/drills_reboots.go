package model

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/reboot"
)

const plainShop = "services: {db: {image: 'db:1', volumes: ['data:/data']}, web: {image: 'app:1'}}\nvolumes: {data: {}}"

// pinnedShop is down for the whole reboot of its database's machine.
const pinnedShop = `services:
  db: {image: 'db:1', volumes: ['data:/data']}
  web: {image: 'app:1', x-orch: {http: shop.internal}, deploy: {placement: {constraints: [node.hostname == n3]}}}
volumes: {data: {x-orch: {backup: {to: offsite, every: 1h}}}}`

// brokenShop has a service that never ends its first start, and one in a crash loop.
const brokenShop = `services:
  first: {image: 'db:sick', volumes: ['data:/data'], healthcheck: {test: [CMD, 'false']}}
  loop: {image: 'app:crash', deploy: {replicas: 3}}
volumes: {data: {}}`

// layeredShop has dependencies in both directions between n1 and n2, and one within n2. Two services take 5 s to stop.
const layeredShop = `services:
  web: {image: 'app:stubborn', stop_grace_period: 5s, depends_on: [api], deploy: {placement: {constraints: [node.hostname == n1]}}}
  api: {image: 'app:stubborn', stop_grace_period: 5s, depends_on: [db, cache], deploy: {placement: {constraints: [node.hostname == n2]}}}
  cache: {image: 'app:1', deploy: {placement: {constraints: [node.hostname == n2]}}}
  db: {image: 'db:1', deploy: {placement: {constraints: [node.hostname == n1]}}}`

// rebootDrills follow the advice of `orch risks`, and take machines through reboots.
var rebootDrills = []drill{
	{name: "mend the risks of a stack", mirrors: true, managers: 3, run: func(d drilling) {
		d.mustSay(d.deployText(plainShop), "Risks: only one machine has the data in shop_data")
		d.check("a repeated deploy does not nag", !strings.Contains(d.deployText(plainShop).stdout, "Risks"))
		d.mustSay(d.must("node ls"), "data-loss")
		d.mustSay(d.must("risks"), "orch risks shop --compose")
		d.check("a script is told", d.orch("risks --exit-code").status == 2)
		d.loseEachAsForetold()
		d.createStore("offsite")
		must(os.WriteFile("safe.yaml", []byte(d.must("risks shop --compose").stdout), 0o600))
		d.mustSucceed(d.deployText(plainShop, "-c", "safe.yaml"))
		d.expect("no risk of data is left", func() bool {
			c := d.orch("risks --exit-code")
			return c.succeeded() && !strings.Contains(c.stdout, string(api.RiskNoBackup))
		})
		d.loseEachAsForetold()
	}},
	{name: "mend the risks with one manager", mirrors: true, run: func(d drilling) {
		deploySafely := func() *command {
			printed := d.must("risks shop --compose")
			must(os.WriteFile("safe.yaml", []byte(printed.stdout), 0o600))
			d.mustSucceed(d.deployText(plainShop, "-c", "safe.yaml"))
			return printed
		}
		d.mustSucceed(d.deployText(plainShop))
		d.createStore("offsite")
		first := deploySafely()
		d.check("the file has backups, and no mirror", strings.Contains(first.stdout, "backup:") && !strings.Contains(first.stdout, "copies:"))
		d.mustSay(first, "gets no mirror: a failover needs three managers")
		d.expect("the risks ask for managers first", func() bool { return strings.Contains(d.orch("risks").stdout, ", then orch risks shop --compose") })
		d.typeAdvised(d.must("risks --format json").stdout, "orch node promote")
		d.mustSay(deploySafely(), "copies: 2")
		d.expect("any machine may go", func() bool { return d.orch("risks --exit-code").succeeded() })
	}},
	{name: "promote as the risks advise", run: func(d drilling) {
		d.must("service create --name web --replicas 2 app:1")
		d.typeAdvised(d.must("risks --format json").stdout, "orch node promote")
		d.expect("any machine may go", func() bool { return d.orch("risks --exit-code").succeeded() })
	}},
	{name: "no machine may go right after another", managers: 3, run: func(d drilling) {
		leader := d.leader()
		others := d.machinesWhere(func(m *machine) bool { return m != leader })
		others[0].powerOff()
		d.check("a script is told", d.orchAt(on(leader), "risks --node %s --exit-code", others[1].name).status == 2)
		others[0].powerOn()
	}},
	{name: "patch night", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		d.must("service create --name web --replicas 2 app:1")
		seen, run := d.watchEffects(), d.newRebootRun()
		for _, turn := range run.plan(d.machines...) {
			d.check(turn.Hostname+" has had its turn", run.takeTurn(d.machineOf(turn.Node)))
			d.must("risks --exit-code")
		}
		d.check("the database has restarted once", len(seen.steps["bank_db.1"]) == 2)
		d.check("two replicas always serve", !seen.gaps["web"])
		d.expectCopiesStay(first, time.Second)
	}},
	{name: "a slow patch night wakes nobody", mirrors: true, managers: 3, run: func(d drilling) {
		d.openFreeMirror()
		d.createStore("offsite")
		d.mustSucceed(d.deployText(pinnedShop))
		d.must("node update --label-add %s n2", addressLabel)
		d.must("address add %v --label %s", ownAddress, addressLabel)
		d.expectSilence(func() {
			run := d.newRebootRun()
			for _, turn := range run.plan(d.machines...) {
				m := d.machineOf(turn.Node)
				d.check("the turn begins", run.await(api.RebootTake, m) == "")
				run.renewFor(time.Minute, m)
				m.shutDown()
				run.renewFor(3*time.Minute, m)
				m.powerOn()
				d.check("the turn ends", run.await(api.RebootReturn, m) == "")
			}
		})
	}},
	{name: "a reboot of one of two managers wakes nobody", managers: 2, run: func(d drilling) {
		d.must("service create --name pinned --constraint node.hostname==n2 app:1")
		d.expectSilence(func() {
			d.node(2).shutDown()
			d.sleep(d.ctx, 2*time.Minute)
			d.node(2).powerOn()
		})
	}},
	{name: "a machine that stays away is reported", managers: 3, run: func(d drilling) {
		d.must("service create --name pinned --constraint node.hostname==n2 app:1")
		team := d.addTeam()
		d.node(2).shutDown()
		d.sleep(d.ctx, 4*time.Minute)
		d.check("nobody is told yet", len(team.received) == 0)
		d.mustSay(d.must("top --no-stream"), "PLANNED  n2 reboots")
		d.sleep(d.ctx, 2*time.Minute)
		d.check("the node and its service are reported", team.knows("node n2") && team.knows("service pinned"))
		d.node(2).powerOn()
	}},
	{name: "failures during and after a reboot are reported", managers: 3, moreWorkers: 1, run: func(d drilling) {
		d.must("service create --name pinned --constraint node.hostname==n2 app:1")
		d.must("service create --name other --constraint node.hostname==n4 app:1")
		team := d.addTeam()
		d.node(2).shutDown()
		d.node(4).powerOff()
		d.sleep(d.ctx, 90*time.Second)
		d.check("only the other machine is reported", slices.Equal(api.SortedKeys(team.broken), []string{"node n4", "service other"}))
		d.node(2).powerOn()
		d.expectRunning("pinned", "app:1")
		d.sleep(d.ctx, 15*time.Second)
		d.node(2).powerOff()
		d.sleep(d.ctx, 90*time.Second)
		d.check("the power cut is reported", team.knows("node n2") && team.knows("service pinned"))
		d.node(2).powerOn()
		d.node(4).powerOn()
	}},
	{name: "what was broken before holds up no turn", managers: 3, run: func(d drilling) {
		d.mustSucceed(d.deployText(brokenShop, "--detach"))
		d.sleep(d.ctx, 2*time.Minute)
		run := d.newRebootRun()
		for _, turn := range run.plan(d.machines...) {
			d.check(turn.Hostname+" has had its turn", run.takeTurn(d.machineOf(turn.Node)))
		}
		d.must("stack rm shop")
	}},
	{name: "a turn waits for a manager", managers: 3, run: func(d drilling) {
		d.node(3).powerOff()
		d.sleep(d.ctx, 10*time.Second)
		run := d.newRebootRun()
		run.plan(d.node(2))
		d.check("the turn waits", strings.Contains(run.await(api.RebootTake, d.node(2)), "wait for n3"))
		d.check("n2 is not drained", d.nodeOf(d.node(2)).TakesTasks())
		d.node(3).powerOn()
		d.check("the turn begins", run.await(api.RebootTake, d.node(2)) == "")
		run.await(api.RebootGiveBack, d.node(2))
	}},
	{code: api.ProblemRebootUnfinished, name: "end the turn", managers: 3, run: func(d drilling) {
		d.check("the turn begins", d.newRebootRun().await(api.RebootTake, d.node(2)) == "")
		d.node(2).restartDaemon()
		changeLeader(d.step)
		d.sleep(d.ctx, reboot.RunLease)
		d.check("no second machine is taken", strings.Contains(d.newRebootRun().await(api.RebootTake, d.node(3)), "has not finished n2"))
		d.followCommand("orch node activate")
		d.check("the next run works", d.newRebootRun().takeTurn(d.node(3)))
	}},
	{name: "a plain reboot of each machine", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		d.must("service create --name web --replicas 2 app:1")
		d.must("service create --name pinned --constraint node.hostname==n2 --restart-condition on-failure app:1")
		seen := d.watchEffects()
		for _, m := range d.machines {
			began := time.Now()
			d.check("each task has got its stop signal", len(m.shutDown()) == 0)
			d.check("the handover waits for nothing in vain", time.Since(began) < 30*time.Second)
			d.check("the database has left before the machine", d.anyMirror().Primary.Hostname != m.name && servingIn(d.state)["bank_db"])
			d.expectCopiesStay(first, 4*time.Minute)
			m.powerOn()
			d.expect("the node is back as it was", func() bool { return d.nodeOf(m).TakesTasks() && d.anyMirror().Current })
		}
		d.check("two replicas always serve", !seen.gaps["web"])
		d.expectRunning("pinned", "app:1")
	}},
	{name: "all machines reboot at once", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		d.must("service create --name web --replicas 3 app:1")
		started := len(d.stacks.started)
		for _, m := range d.machines {
			d.spawn(func() { d.check("each task has got its stop signal", len(m.shutDown()) == 0) })
		}
		d.sleep(d.ctx, 20*time.Second)
		d.check("all are off", len(d.machinesWhere(func(m *machine) bool { return m.powered })) == 0)
		d.check("nothing has moved", len(d.stacks.started) == started && d.anyMirror().Epoch == first.Epoch)
		for _, m := range d.machines {
			m.powerOn()
		}
		d.expectRunning("bank_db", "db:1")
	}},
	{name: "dependants stop first in a full stop", managers: 3, run: func(d drilling) {
		d.mustSucceed(d.deployText(layeredShop))
		began, containers := time.Now(), slices.Clone(d.allContainers())
		ended := map[string]time.Duration{}
		for _, m := range d.machines {
			d.spawn(func() { m.shutDown() })
		}
		for range 250 {
			d.sleep(d.ctx, 100*time.Millisecond)
			for _, c := range containers {
				if c.isRunning() {
					ended[c.task.ServiceName] = time.Since(began)
				}
			}
		}
		inOrder := ended["shop_web"] < ended["shop_api"] && ended["shop_api"] <= ended["shop_cache"] && ended["shop_api"] <= ended["shop_db"]
		d.check(fmt.Sprint("the services end in order: ", ended), inOrder)
		d.check("all are off", len(d.machinesWhere(func(m *machine) bool { return m.powered })) == 0)
		for _, m := range d.machines {
			m.powerOn()
		}
		d.expectRunning("shop_db", "db:1")
	}},
	{name: "the only manager reboots with the second copy", mirrors: true, run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.mustSucceed(d.deploy(d.anyDoor(), bankWith(composeVolume{}))) })
		d.must("node drain n3")
		d.openFreeMirror()
		d.node(1).shutDown()
		d.sleep(d.ctx, 20*time.Second)
		d.check("the database goes on writing", d.workingTasks()["bank_db"] == 1)
		d.node(1).powerOn()
	}},
	{name: "single replicas return", run: func(d drilling) {
		d.onlyOn(d.node(1), func() {
			for i := range 6 {
				d.must("service create --name app%d --update-order start-first app:1", i)
			}
		})
		d.mustSay(d.must("rebalance"), "--singles")
		seen := d.watchEffects()
		d.must("rebalance --singles")
		for _, m := range d.machines {
			running := slices.DeleteFunc(api.Sorted(m.engine.containers), func(c *container) bool { return !c.isRunning() })
			d.check(m.name+" has two tasks", len(running) == 2)
		}
		d.check("all have served throughout", len(seen.gaps) == 0)
	}},
}

// check is expect for what must be true now.
func (d drilling) check(what string, isTrue bool) { d.holds(adviceMends, what, isTrue) }

// addTeam adds a target with the default patience.
func (d drilling) addTeam() *inbox {
	d.must("notify add team https://hooks.invalid/team")
	return d.people.inboxes.byName["team"]
}

// expectSilence checks that nothing is broken and no message is sent, during an event and for ten minutes after it.
func (d drilling) expectSilence(event func()) {
	d.sleep(d.ctx, time.Minute)
	team := d.addTeam()
	isOver := false
	d.spawn(func() {
		event()
		d.sleep(d.ctx, 10*time.Minute)
		isOver = true
	})
	var last []overview.Problem
	for !isOver && d.sleep(d.ctx, 10*time.Second) {
		problems, _ := d.shownProblems()
		for _, p := range problems { // one look may meet an election
			d.check(fmt.Sprintf("top does not show %+v", p), !slices.ContainsFunc(last, sameProblem(p)))
		}
		last = problems
	}
	d.check("no message is sent", len(team.received) == 0)
}

// renewFor keeps the run alive, as the command does while it waits for a machine.
func (r *rebootRun) renewFor(length time.Duration, m *machine) {
	for end := time.Now().Add(length); time.Now().Before(end) && r.sleep(r.ctx, reboot.RenewEvery); {
		r.await(api.RebootRenew, m)
	}
}

func (d drilling) loseEachAsForetold() {
	isWhole := func() bool { return len(d.machinesWhere(d.isUp)) == len(d.machines) && d.restsWholly() }
	for _, m := range d.machines {
		d.loseAndCompare(m)
		d.expect("the cluster rests", isWhole)
	}
}
