package model

import (
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	volumerecords "github.com/orch-dev/orch/pkg/plan/volume"
)

// mirrorDrills take a mirror through maintenance. A third node is free in each of them.
var mirrorDrills = []drill{
	{name: "reboot each node after a drain", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		for _, m := range d.machines {
			c := d.must("node drain %v", m)
			if m.name == first.Primary.Hostname || m.name == first.Second.Hostname {
				d.mustSay(c, m.name+" runs no tasks, but keeps a copy of bank_data")
				d.mustSay(c, "(about 10m from now)")
			} else {
				d.mustSay(c, m.name+" is empty")
			}
			m.powerOff()
			d.expectCopiesStay(first, 4*time.Minute)
			m.powerOn()
			d.expect(m.name+" is ready", func() bool { return d.nodeOf(m).State == api.NodeReady })
			d.must("node activate %v", m)
		}
		d.expectCopiesStay(first, time.Minute)
		d.expectRunning("bank_db", "db:1")
	}},
	{name: "a deploy beside a primary whose daemon is away", mirrors: true, managers: 3, run: func(d drilling) {
		file := func(tag string) string {
			return "services: {db: {image: 'db:1', volumes: ['data:/data']}, web: {image: 'app:" + tag + "'}}\n" +
				"volumes: {data: {x-orch: {copies: 2, size: 400m}}}"
		}
		d.mustSucceed(d.deployText(file("1")))
		d.expect("both copies are current", func() bool { return d.anyMirror().Current })
		mirror := d.anyMirror()
		d.door = new(on(d.machineOf(mirror.Second.Node)))
		d.machineOf(mirror.Primary.Node).killDaemon()
		d.expect("the node is down", func() bool { return d.state.Nodes[mirror.Primary.Node].State == api.NodeDown })
		deploy := d.deployText(file("2"))
		d.mustSucceed(deploy)
		d.mustSay(deploy, "only its daemon is away; "+mirror.Second.Hostname+" has a current copy")
		d.machineOf(mirror.Primary.Node).startDaemon()
	}},
	{name: "a drained node stays drained", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		d.must("node drain %s", first.Primary.Hostname)
		d.expectCopiesStay(first, 9*time.Minute)
		d.expectSecondElsewhere(first.Primary)
		d.mustSay(d.must("node drain %s", first.Primary.Hostname), " is empty")
	}},
	{name: "the primary is drained after the second", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		d.must("node drain %s", first.Second.Hostname)
		began := time.Now()
		d.mustSay(d.must("node drain %s", first.Primary.Hostname), "the mirror bank_data")
		if took := time.Since(began); took > 2*time.Minute {
			d.violate(commandsEnd, "the drain has taken %v", took)
		}
		d.expectRunning("bank_db", "db:1")
	}},
	{name: "the leader changes during a wait", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		second := d.machineOf(first.Second.Node)
		second.powerOff()
		d.expectCopiesStay(first, 2*time.Minute)
		d.leader().restartDaemon()
		d.expectCopiesStay(first, 30*time.Second)
		d.sleep(d.ctx, time.Minute)
		if m := d.anyMirror(); m.Second == first.Second {
			d.violate(adviceMends, "the mirror still waits for %v: %+v", second, m)
		}
		second.powerOn()
	}},
	{code: api.ProblemMirrorSingle, name: "activate the node", mirrors: true, managers: 3, run: func(d drilling) {
		d.must("node drain %s", d.openFreeMirror().Second.Hostname)
		d.followCommand("orch node activate")
	}},
	{code: api.ProblemMirrorSingle, name: "end the wait", mirrors: true, managers: 3, run: func(d drilling) {
		second := d.machineOf(d.openFreeMirror().Second.Node)
		second.powerOff()
		defer second.powerOn()
		d.follow("orch node rm", func(p overview.Problem) {
			d.typeAdvised(adviceOf(p), "orch node rm")
			d.sleep(d.ctx, 30*time.Second)
			if m := d.anyMirror(); !m.Current {
				d.violate(adviceMends, "no other node has got the copy: %+v", m)
			}
		})
	}},
	{name: "a deploy adds copies and backup together", mirrors: true, managers: 3, run: addCopiesAndBackup(1)},
	{name: "a deploy adds copies and backup to a stopped service", mirrors: true, managers: 3, run: addCopiesAndBackup(0)},
	{name: "choose a flush", mirrors: true, managers: 3, run: func(d drilling) {
		const file = "services: {db: {image: 'db:1', volumes: ['%s:/data']}}\nvolumes: {%[1]s: {x-orch: {copies: 2, size: 400m%s}}}"
		renames := []string{"--accept", "empty:shop_db"}
		for _, c := range []struct {
			volume, key string
			flags       []string
			says        bool
		}{
			{"first", "", []string{"--plan"}, true}, {"first", "", nil, true}, {"first", "", nil, false},
			{"second", ", flush: always", []string{"--plan"}, false}, {"second", ", flush: always", renames, false}, {"third", ", flush: self", renames, false},
		} {
			deploy := d.deployText(fmt.Sprintf(file, c.volume, c.key), c.flags...)
			d.mustSucceed(deploy)
			if strings.Contains(deploy.stdout+deploy.stderr, "slower for small files") != c.says {
				d.violate(adviceMends, "%+v: the deploy says %s%s", c, deploy.stdout, deploy.stderr)
			}
		}
	}},
}

// openFreeMirror deploys the bank without constraints, and returns its mirror with two current copies.
func (d drilling) openFreeMirror() *api.Mirror {
	d.mustSucceed(d.deploy(d.anyDoor(), bankWith(composeVolume{mirror: mirrorPolicy{size: 400}})))
	d.expect("both copies are current", func() bool { return d.anyMirror().Current })
	return d.anyMirror()
}

// expectCopiesStay checks for some time that no third node gets a copy of a mirror.
func (d drilling) expectCopiesStay(first *api.Mirror, length time.Duration) {
	isThird := func(id api.NodeID) bool { return id != "" && id != first.Primary.Node && id != first.Second.Node }
	if d.within(length, func() bool { m := d.anyMirror(); return isThird(m.Next) || isThird(m.Second.Node) }) {
		d.violate(adviceMends, "a third node gets a copy: %+v", d.anyMirror())
	}
}

func (d drilling) expectSecondElsewhere(former api.MirrorSide) {
	d.expect("another node has a current copy", func() bool { m := d.anyMirror(); return m.Current && m.Second != former })
}

// addCopiesAndBackup gives two volumes with data their mirrors and their first backups in one deploy.
func addCopiesAndBackup(replicas int) func(drilling) {
	return func(d drilling) {
		d.createStore("offsite")
		f := bankWith(composeVolume{})
		f.services[0].alsoVolume = "uploads"
		d.mustSucceed(d.deploy(d.anyDoor(), f))
		d.sleep(d.ctx, 15*time.Second)
		f = f.clone()
		f.services[0].replicas = replicas
		for i := range f.volumes {
			f.volumes[i].backup, f.volumes[i].mirror = hourly, mirrorPolicy{size: 400}
		}
		d.mustSucceed(d.deploy(d.anyDoor(), f, "--detach"))
		d.expect("both volumes have a backup", func() bool {
			for _, r := range d.state.Records {
				if r.Kind == "backup status" && strings.Contains(string(r.Value), `"failures"`) {
					d.violate(adviceMends, "a backup has failed: %s", r.Value)
				}
			}
			backups, _ := volumerecords.Backups(d.state)
			return len(backups) == len(f.volumes)
		})
	}
}
