package model

import (
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// awaitedDrills let other features meet the wait for nodes that fell silent together.
var awaitedDrills = []drill{
	{name: "the clock jumps before the leases end", run: func(d drilling) {
		d.must("service create --name web --replicas 6 app:1")
		before := d.runningTasks()
		d.cutManager(2*time.Second, func() {
			d.node(1).clock.ahead.Add(int64(time.Minute))
			d.sleep(d.ctx, 8*time.Second)
		})
		d.sleep(d.ctx, time.Minute)
		d.keeps("the same tasks run", slices.Equal(before, d.runningTasks()))
	}},
	{name: "an update spares the last replica during the wait", run: func(d drilling) {
		d.must("service create --name web --replicas 3 app:1")
		d.node(2).powerOff()
		d.node(3).powerOff()
		d.sleep(d.ctx, 2*api.DefaultLease)
		seen := d.watchEffects()
		d.atManager("service update --detach --image app:2 web")
		d.sleep(d.ctx, time.Minute)
		d.keeps("a replica always serves", !seen.gaps["web"])
		d.node(2).powerOn()
		d.node(3).powerOn()
	}},
	{name: "an update spares the last replica when the others' nodes have rebooted", run: func(d drilling) {
		d.must("service create --name web --replicas 3 app:1")
		d.node(2).powerOff()
		d.node(3).powerOff()
		d.sleep(d.ctx, 2*api.DefaultLease)
		seen := d.watchEffects()
		d.atManager("service update --detach --image app:2 web")
		for _, m := range d.machines[1:] {
			m.powerOn()
			m.engine.setHung(true) // it reports on its tasks late
		}
		d.sleep(d.ctx, 5*time.Second)
		d.node(2).engine.setHung(false)
		d.node(3).engine.setHung(false)
		d.expectRunning("web", "app:2")
		d.keeps("a replica always serves", !seen.gaps["web"])
	}},
	{name: "a mirror says what it waits for", mirrors: true, run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.mustSucceed(d.deploy(d.anyDoor(), bankWith(composeVolume{}))) })
		d.must("node drain n3")
		d.openFreeMirror()
		d.must("node activate n3")
		d.cutManager(10*time.Second, func() { d.expectNoProblemSays("cannot run its tasks") })
	}},
	{name: "nobody is told to give up an awaited mirror", mirrors: true, run: func(d drilling) {
		d.must("node drain n1")
		d.openFreeMirror()
		d.must("node activate n1")
		d.cutManager(10*time.Second, func() { d.expectNoProblemSays("orch volume forget") })
	}},
	{name: "nobody is told to give up an awaited volume", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.mustSucceed(d.deploy(d.anyDoor(), bankWith(composeVolume{}))) })
		d.cutManager(25*time.Second, func() { d.expectNoProblemSays("orch volume forget") })
	}},
	{name: "nobody is told to restore an awaited volume", run: func(d drilling) {
		d.openBank(hourly)
		d.cutManager(25*time.Second, func() { d.expectNoProblemSays("orch volume restore") })
	}},
	{name: "the only manager is cut off during a global deploy", run: func(d drilling) {
		d.node(2).engine.setHung(true)
		d.node(3).engine.setHung(true)
		d.must("service create --detach --name web --mode global app:1")
		d.sleep(d.ctx, time.Second)
		d.cutManager(10*time.Second, func() {})
		d.node(2).engine.setHung(false)
		d.node(3).engine.setHung(false)
		d.expect("three tasks run", func() bool { return len(d.runningTasks()) == 3 })
		d.keeps("no task was replaced", len(d.state.Tasks) == 3)
	}},
	{name: "a dead node stays down when the quorum returns", managers: 3, run: func(d drilling) {
		d.must("service create --name db --constraint node.hostname==n3 app:1")
		d.node(2).powerOff()
		d.sleep(d.ctx, 10*time.Second)
		d.node(3).powerOff()
		d.node(1).restartDaemon()
		d.sleep(d.ctx, 10*time.Second)
		d.mustSay(d.atManager("why db"), "there is no leader")
		d.node(2).powerOn()
		d.within(time.Minute, func() bool { return d.leader() != nil })
		if d.leader() == d.node(2) { // it has just started, and needs a lease to miss a node
			d.sleep(d.ctx, api.DefaultLease)
		}
		for range 20 {
			d.sleep(d.ctx, time.Second)
			why := d.atManager("why n3")
			d.mustSay(why, "): down")
			d.check("no contact is made up", !strings.Contains(why.stdout, "last contact"))
			d.mustSay(d.atManager("service ls"), "0/1")
		}
		d.node(3).powerOn()
	}},
	{name: "one lost manager of seven nodes is not awaited", managers: 3, moreWorkers: 4, run: func(d drilling) {
		d.loseManagersInTurn()
	}},
}

func (d drilling) expectNoProblemSays(words string) {
	problems, _ := d.shownProblems()
	for _, p := range problems {
		if strings.Contains(p.Why+p.Do, words) {
			d.violate(adviceMends, "during the wait, %s %s has the problem %s: %s; %s", p.Kind, p.Name, p.Code, p.Why, p.Do)
		}
	}
}

// loseManagersInTurn cuts the power of one manager after the other, at various moments between two reports.
func (d drilling) loseManagersInTurn() {
	d.must("cluster update --lease 3s") // leaves the workers less time to find another manager
	for i := range 10 {
		d.sleep(d.ctx, 15*time.Second+time.Duration(i)*130*time.Millisecond)
		m := d.leader()
		if i%3 == 0 {
			m = d.machinesWhere(func(other *machine) bool { return other != m && other.manages() })[0]
		}
		m.powerOff()
		d.say("# %v loses power", m)
		isAwaited := d.within(15*time.Second, func() bool { return d.nodeOf(m).IsAwaited() })
		d.holds(waitEnds, "the leader does not wait for one lost node", !isAwaited)
		m.powerOn()
	}
}
