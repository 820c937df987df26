package model

import (
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// silenceDrills let most nodes fall silent at once.
var silenceDrills = []drill{
	{name: "the only manager is cut off", run: func(d drilling) {
		d.must("service create --name web --replicas 6 app:1")
		d.deployJob(composeJob{command: "sleep 9999"})
		d.onlyOn(d.node(2), func() { d.must("job run --detach shop_report") })
		d.sleep(d.ctx, 5*time.Second)
		before := d.runningTasks()
		d.cutManager(10*time.Second, func() {
			d.mustSay(d.atManager("node ls"), "down")
			d.mustSay(d.atManager("why n2"), "its tasks stay until ")
			d.mustSay(d.atManager("why shop_report"), overview.LastReported)
			d.mustSay(d.atManager("service ps shop_report"), overview.LastReported)
			d.mustSay(d.atManager("why web"), "waits for the previous task on n3 until ")
		})
		d.sleep(d.ctx, time.Minute)
		d.keeps("the same tasks run", slices.Equal(before, d.runningTasks()))
	}},
	{name: "the only manager is cut off during a deploy", run: func(d drilling) {
		d.node(2).engine.setHung(true)
		d.node(3).engine.setHung(true)
		d.must("service create --detach --name web --replicas 6 app:1")
		d.sleep(d.ctx, time.Second)
		d.cutManager(10*time.Second, func() {})
		d.node(2).engine.setHung(false)
		d.node(3).engine.setHung(false)
		d.expect("six tasks run", func() bool { return len(d.runningTasks()) == 6 })
		d.keeps("no task was replaced", len(d.state.Tasks) == 6)
	}},
	{name: "all are cut off, and return one by one", managers: 3, run: func(d drilling) {
		d.must("service create --name web --replicas 6 app:1")
		for range 8 {
			judgeSilence(d.step)
		}
	}},
	{name: "a mirror stays while all are cut off", mirrors: true, managers: 3, run: func(d drilling) {
		d.openFreeMirror()
		for range 8 {
			judgeSilence(d.step)
		}
	}},
	{name: "most machines are lost", run: func(d drilling) {
		d.must("service create --name web --replicas 3 app:1")
		d.node(2).powerOff()
		d.node(3).powerOff()
		d.sleep(d.ctx, api.DaemonPatience-3*time.Second)
		d.keeps("the tasks wait", len(d.runningTasks()) == 1)
		d.sleep(d.ctx, 8*time.Second)
		d.holds(waitEnds, "the tasks are replaced after the wait", len(d.runningTasks()) == 3)
		d.node(2).powerOn()
		d.node(3).powerOn()
	}},
	{name: "nodes that were down before do not count", moreWorkers: 2, run: func(d drilling) {
		d.node(4).powerOff()
		d.node(5).powerOff()
		d.sleep(d.ctx, time.Minute)
		d.must("service create --name web --replicas 3 app:1")
		before := d.runningTasks()
		d.cutManager(10*time.Second, func() {})
		d.sleep(d.ctx, time.Minute)
		d.keeps("the same tasks run", slices.Equal(before, d.runningTasks()))
		d.node(4).powerOn()
		d.node(5).powerOn()
	}},
	{name: "the wait outlasts a change of leader", managers: 3, moreWorkers: 4, run: func(d drilling) {
		d.must("service create --name web --replicas 7 app:1")
		before, leader := d.runningTasks(), d.leader()
		managers, workers := d.machines[:3], d.machines[3:]
		d.setCut(managers, workers, true)
		d.sleep(d.ctx, 2*api.DefaultLease)
		leader.restartDaemon()
		d.sleep(d.ctx, 3*api.DefaultLease)
		d.setCut(managers, workers, false)
		d.sleep(d.ctx, 10*time.Second)
		d.keeps("the same tasks run", slices.Equal(before, d.runningTasks()))
	}},
	{name: "a mirror stays while its primary is silent with most nodes", mirrors: true, moreWorkers: 2, run: func(d drilling) {
		d.must("node drain n1")
		first := d.openFreeMirror()
		heard := []*machine{d.node(1), d.machineOf(first.Second.Node)}
		silent := d.machinesWhere(func(m *machine) bool { return !slices.Contains(heard, m) })
		d.setCut(heard, silent, true)
		d.sleep(d.ctx, 20*time.Second)
		d.keeps("the mirror has not failed over", d.anyMirror().Primary == first.Primary)
		d.setCut(heard, silent, false)
		d.must("node activate n1")
	}},
	{name: "nobody is told of a machine that boots late", managers: 3, run: func(d drilling) {
		d.must("notify add team https://hooks.invalid/team --after 2s")
		for _, m := range d.machines {
			m.powerOff()
		}
		d.node(1).powerOn()
		d.node(2).powerOn()
		d.sleep(d.ctx, 12*time.Second)
		d.node(3).powerOn()
		d.sleep(d.ctx, 30*time.Second)
		if d.people.inboxes.byName["team"].told[objectOf(api.KindNode, "n3")] {
			d.violate(toldOnce, "a message names n3")
		}
	}},
	{name: "a drain and a removal end the wait", run: func(d drilling) {
		d.must("service create --name web --replicas 3 app:1")
		d.node(2).powerOff()
		d.node(3).powerOff()
		d.sleep(d.ctx, 2*api.DefaultLease)
		problems, _ := d.shownProblems()
		at := slices.IndexFunc(problems, func(p overview.Problem) bool { return p.Name == "n2" && strings.Contains(p.Why, " until ") })
		if at < 0 {
			d.violate(adviceMends, "no problem says what orch waits for: %+v", problems)
			return
		}
		d.typeAdvised(problems[at].Why, "orch node drain")
		d.holds(waitEnds, "the drained node's task is replaced", d.within(5*time.Second, func() bool { return len(d.runningTasks()) == 2 }))
		d.must("node rm n3")
		d.holds(waitEnds, "the removed node's task is replaced", d.within(5*time.Second, func() bool { return len(d.runningTasks()) == 3 }))
		d.node(2).powerOn()
		d.node(3).powerOn()
	}},
}

// cutManager cuts n1 off from the workers, and calls meanwhile just before the end.
func (d drilling) cutManager(length time.Duration, meanwhile func()) {
	d.setCut(d.machines[:1], d.machines[1:], true)
	d.sleep(d.ctx, length)
	meanwhile()
	d.setCut(d.machines[:1], d.machines[1:], false)
}

func (d drilling) atManager(line string) *command { return d.orchAt(on(d.node(1)), "%s", line) }

// runningTasks returns the tasks whose containers run, sorted.
func (d drilling) runningTasks() (ids []api.TaskID) {
	for _, c := range d.allContainers() {
		if c.isRunning() {
			ids = append(ids, c.task.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func (d drilling) keeps(what string, isTrue bool) { d.holds(silenceSpares, what, isTrue) }
