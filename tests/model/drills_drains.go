package model

import (
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// drainDrills have commands that cannot finish because of drained or paused nodes. Each must say why.
var drainDrills = []drill{
	{name: "an update meets a paused node", run: func(d drilling) {
		d.must("service create --name web --mode global app:1")
		d.must("node update --availability pause n2")
		d.typeAdvised(d.mustFail("its node is paused", "service update --image app:2 web"), "orch node activate")
		d.expectRunning("web", "app:2")
	}},
	{name: "a node leaves with a task that suits no other", run: func(d drilling) {
		d.must("service create --name web --constraint node.hostname==n2 app:1")
		d.spawn(func() {
			d.sleep(d.ctx, 20*time.Second)
			d.must("service update --detach --constraint-rm node.hostname==n2 web")
		})
		c := d.orchAt(on(d.node(2)), "leave --yes")
		if !c.succeeded() || !strings.Contains(c.stdout+c.stderr, "satisfy node.hostname==n2. Change") {
			d.violate(adviceMends, "%v has ended with %d, after: %s%s", c, c.status, c.stdout, c.stderr)
		}
		d.expectRunning("web", "app:1")
	}},
	{name: "a drain waits until the moved task is ready", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.must("service create --name web --health-cmd true app:1") })
		d.must("node drain n2")
		d.holds(successIsTrue, "web is ready", d.isReady("web"))
	}},
	{name: "a departure waits until the moved task is ready", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.must("service create --name web --health-cmd true app:1") })
		d.mustSucceed(d.orchAt(on(d.node(2)), "leave --yes"))
		d.holds(successIsTrue, "web is ready", d.isReady("web"))
	}},
	{name: "a moved task does not become ready", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.must("service create --name web --health-cmd true app:1") })
		d.outage.crashing = "app:1"
		failure := d.mustFail("web.1 is not ready on another node: unhealthy", "node drain n2")
		d.outage.crashing = ""
		d.typeAdvised(failure, "orch node activate")
		d.expectRunning("web", "app:1")
	}},
	{name: "a drain meets a service that was broken before", run: func(d drilling) {
		d.onlyOn(d.node(2), func() {
			d.must("service create --detach --name web --health-cmd true app:%s", tagSick)
			d.sleep(d.ctx, 30*time.Second)
		})
		d.must("node drain n2")
		d.must("service rm web")
	}},
	{name: "a drain is undone", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.must("service create --name web --mode global app:%s", tagStubborn) })
		d.spawn(func() {
			d.sleep(d.ctx, time.Second)
			d.must("node activate n2")
		})
		d.mustFail("no longer drained", "node drain n2")
	}},
	{name: "a departure is undone", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.must("service create --name web --mode global app:%s", tagStubborn) })
		d.spawn(func() {
			d.sleep(d.ctx, time.Second)
			d.mustSucceed(d.orchAt(on(d.node(1)), "node activate n2"))
		})
		d.door = new(on(d.node(2)))
		d.mustFail("not drained any more", "leave --yes")
	}},
	{name: "a drain meets a paused second copy", mirrors: true, run: func(d drilling) {
		d.openMirroredBank(400)
		d.must("service scale bank_db=0") // else the drain names the task that stays
		m := d.anyMirror()
		d.must("node update --availability pause %s", m.Second.Hostname)
		d.typeAdvised(d.mustFail("takes no tasks", "node drain "+m.Primary.Hostname), "orch node activate")
		d.must("node drain %s", m.Primary.Hostname)
		d.must("service scale bank_db=1")
		d.expectRunning("bank_db", "db:1")
	}},
	{name: "a drain meets a mirror beside a plain volume", mirrors: true, run: func(d drilling) {
		d.mustSucceed(d.deployText("services: {db: {image: 'db:1', volumes: ['logs:/a', 'data:/data']}}\nvolumes: {logs: {}, data: {x-orch: {copies: 2, size: 400m}}}"))
		d.sleep(d.ctx, 20*time.Second)
		d.typeAdvised(d.mustFail("plain volume", "node drain "+d.anyMirror().Primary.Hostname), "--move-volumes")
		d.expectRunning("shop_db", "db:1")
	}},
	{name: "a drain meets a mirror in doubt", mirrors: true, run: func(d drilling) {
		d.openMirroredBank(400)
		d.must("service scale bank_db=0") // else the drain names the task that stays
		m := d.anyMirror()
		backUpCluster(d.step)
		second := d.machineOf(m.Second.Node)
		second.powerOff()
		d.restoreState(d.members.backups[0].content, d.members.backups[0].key)
		d.sleep(d.ctx, 20*time.Second)
		second.powerOn() // the primary has tried to go on alone, so the doubt stays
		d.sleep(d.ctx, 20*time.Second)
		d.typeAdvised(d.mustFail("cannot leave it", "node drain "+m.Primary.Hostname), "orch volume forget")
		d.sleep(d.ctx, 20*time.Second)
		d.must("node drain %s", m.Primary.Hostname)
		d.must("service scale bank_db=1")
		d.expectRunning("bank_db", "db:1")
	}},
}

// isReady reports whether a service has one container, and that container gets connections.
func (d drilling) isReady(service string) bool {
	containers := d.running(service)
	return len(containers) == 1 && d.state.Tasks[containers[0].task.ID].Endpoint.State == api.EndpointReady
}

// mustFail runs a command line that has to fail with some words, and returns its error.
func (d drilling) mustFail(words, line string) string {
	c := d.orch("%s", line)
	_, text, _ := strings.Cut(c.stderr, "orch: ")
	if c.status != 1 || !strings.Contains(text, words) {
		d.violate(commandsEnd, "%v has ended with %d, and was to fail with %q: %s", c, c.status, words, c.stderr)
	}
	return text
}
