package model

import (
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// survivorDrills remove the node of one copy of a mirror, and go on with the other copy as the command advises.
var survivorDrills = []drill{
	{name: "recover beside a second copy", mirrors: true, managers: 3, run: func(d drilling) {
		survivor := d.machineOf(d.openFreeMirror().Second.Node)
		lost := d.loseAllBut(survivor)
		advice := d.mustNameCopy(survivor, survivor, "cluster recover --yes")
		d.mustSucceed(d.orchAt(on(survivor), "cluster recover --yes --await-volumes"))
		d.goOnWithCopy(survivor, advice)
		d.findManagers(lost)
	}},
	{name: "recover beside a primary", mirrors: true, managers: 3, run: func(d drilling) {
		survivor := d.machineOf(d.openFreeMirror().Primary.Node)
		lost := d.loseAllBut(survivor)
		recovery := d.orchAt(on(survivor), "cluster recover --yes")
		d.mustSucceed(recovery)
		d.mustSay(recovery, "copy on "+survivor.name)
		d.goOnWithCopy(survivor, recovery.stdout)
		d.findManagers(lost)
	}},
	{name: "recover beside a stale copy", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		survivor, primary := d.machineOf(first.Second.Node), d.machineOf(first.Primary.Node)
		d.makeStale(survivor)
		d.setCut([]*machine{survivor}, []*machine{primary}, true) // the survivor learns the state, but cannot catch up
		survivor.powerOn()
		d.sleep(d.ctx, 20*time.Second)
		lost := d.loseAllBut(survivor)
		d.setCut([]*machine{survivor}, []*machine{primary}, false)
		advice := d.mustNameCopy(survivor, survivor, "cluster recover --yes")
		d.mustSucceed(d.orchAt(on(survivor), "cluster recover --yes --await-volumes"))
		d.goOnWithStaleCopy(survivor, advice)
		d.findManagers(lost)
	}},
	{name: "recover without a copy", mirrors: true, managers: 3, run: func(d drilling) {
		first := d.openFreeMirror()
		survivor := d.machinesWhere(func(m *machine) bool { return m.name != first.Primary.Hostname && m.name != first.Second.Hostname })[0]
		lost := d.loseAllBut(survivor)
		refusal := d.orchAt(on(survivor), "cluster recover --yes")
		d.check("the refusal promises no start", !refusal.succeeded() && !strings.Contains(refusal.stderr, "to start the tasks"))
		d.mustSucceed(d.orchAt(on(survivor), "cluster recover --yes --await-volumes"))
		d.sleep(d.ctx, 20*time.Second)
		d.typeAdvised(refusal.stderr, "orch volume forget")
		d.expectRunning("bank_db", "db:1")
		d.findManagers(lost)
	}},
	{name: "remove a primary beside an absent copy", mirrors: true, run: func(d drilling) {
		primary, second := d.openWorkersMirror()
		primary.powerOff()
		second.powerOff()
		d.sleep(d.ctx, 2*time.Minute)
		d.mustNameCopy(d.node(1), second, "node rm --force --yes "+primary.name)
		d.must("node rm --force --yes --await-volumes %v", primary)
		second.powerOn()
		d.expectMirrorOn(second)
		primary.powerOn()
	}},
	{name: "remove a second beside an absent primary", mirrors: true, run: func(d drilling) {
		primary, second := d.openWorkersMirror()
		primary.powerOff()
		second.powerOff()
		d.sleep(d.ctx, 2*time.Minute)
		d.mustNameCopy(d.node(1), primary, "node rm --force --yes "+second.name)
		d.must("node rm --force --yes --await-volumes %v", second)
		primary.powerOn()
		d.expectMirrorOn(primary)
		second.powerOn()
	}},
	{name: "remove a primary beside a stale copy", mirrors: true, run: func(d drilling) {
		primary, second := d.openWorkersMirror()
		d.makeStale(second)
		primary.powerOff()
		second.powerOn()
		d.sleep(d.ctx, 2*time.Minute)
		advice := d.mustNameCopy(d.node(1), second, "node rm --force --yes "+primary.name)
		d.must("node rm --force --yes --await-volumes %v", primary)
		d.goOnWithStaleCopy(second, advice)
		primary.powerOn()
	}},
}

// openWorkersMirror returns the machines of a mirror whose copies are not on the only manager.
func (d drilling) openWorkersMirror() (primary, second *machine) {
	d.openMirroredBank(400)
	d.expect("both copies are current", func() bool { return d.anyMirror().Current })
	m := d.anyMirror()
	return d.machineOf(m.Primary.Node), d.machineOf(m.Second.Node)
}

// makeStale switches the machine of the second copy off, and waits until the primary is alone.
func (d drilling) makeStale(second *machine) {
	second.powerOff()
	d.expect("the second copy is stale", func() bool { return !d.anyMirror().Current })
}

func (d drilling) loseAllBut(survivor *machine) (lost []*machine) {
	lost = d.machinesWhere(func(m *machine) bool { return m != survivor })
	for _, m := range lost {
		m.lose()
	}
	d.sleep(d.ctx, 30*time.Second)
	return lost
}

// mustNameCopy types a command that has to be refused. The refusal must name the copy of a machine before any empty start.
func (d drilling) mustNameCopy(typedOn, holder *machine, line string) (advice string) {
	c := d.orchAt(on(typedOn), "%s", line)
	beforeEmptyStart, _, _ := strings.Cut(c.stderr, "empty")
	namesCopy := strings.Contains(beforeEmptyStart, "copy on "+holder.name) && !strings.Contains(c.stderr, "only on")
	if c.succeeded() || !namesCopy {
		d.violate(adviceMends, "%v is not refused with the name of the copy on %v: %s", c, holder, c.stderr)
	}
	d.mustSay(c, "--await-volumes")
	return c.stderr
}

func (d drilling) goOnWithCopy(holder *machine, advice string) {
	id := d.anyMirror().ID
	d.expect("doctor names the copy", func() bool { return strings.Contains(d.orch("doctor").stdout, "the copy on "+holder.name) })
	d.typeAdvised(advice, "orch volume forget")
	d.expectMirrorOn(holder)
	d.check("the mirror is not a new and empty one", d.anyMirror().ID == id)
}

func (d drilling) expectMirrorOn(holder *machine) {
	d.expectRunning("bank_db", "db:1")
	d.expect(holder.name+" has mounted its copy", func() bool {
		m := d.anyMirror()
		return m.Primary.Hostname == holder.name && m.Mounted != api.MirrorSpec{}
	})
}

func (d drilling) goOnWithStaleCopy(holder *machine, advice string) {
	const prefix = "bank_data_mirror-"
	d.sleep(d.ctx, 20*time.Second)
	d.typeAdvised(advice, "orch volume forget")
	var retired string
	d.expect("the stale copy is listed", func() bool {
		listed := strings.Fields(d.must("volume ls").stdout)
		at := slices.IndexFunc(listed, func(word string) bool { return strings.HasPrefix(word, prefix) })
		if at >= 0 {
			retired = listed[at]
		}
		return at >= 0
	})
	d.sleep(d.ctx, 20*time.Second) // the node copies the files
	d.typeAdvised(strings.ReplaceAll(advice, prefix+"DATE", retired), "orch volume use")
	d.expectMirrorOn(holder)
}
