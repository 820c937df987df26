package model

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/net/addresses"
)

// faults are the operations of fate. Each ends before its step does.
var faults = []operation{
	{name: "kill a daemon", weight: 4, run: killDaemon},
	{name: "restart a daemon", weight: 2, run: restartDaemon},
	{name: "cut the power", weight: 4, run: cutPower},
	{name: "cut all power", weight: 1, run: cutAllPower},
	{name: "partition", weight: 4, run: partition},
	{name: "cut one wire", weight: 2, run: cutWire},
	{name: "flaky wires", weight: 3, run: flakyWires},
	{name: "change of leader", weight: 3, run: changeLeader},
	{name: "slow disk", weight: 2, run: slowDisk},
	{name: "restart an engine", weight: 2, run: restartEngine},
	{name: "hang an engine", weight: 2, run: hangEngine},
	{name: "crash a task", weight: 2, run: crashTask},
	{name: "set a clock", weight: 2, run: setClock},
	{name: "hours pass", weight: 3, run: passHours},
}

// victim chooses a machine, often the leader or one with a mirror's copy.
func (s *step) victim() *machine {
	if s.hasMirrors() && s.chance(50) {
		return s.anySide()
	}
	m, leader := pick(s, s.machines), s.leader()
	if s.chance(35) && leader != nil {
		return leader
	}
	return m
}

// endure announces a fault, and waits for its end.
func (s *step) endure(format string, args ...any) {
	d := s.awhile()
	s.say("# "+format+", for %v", append(args, d)...)
	s.sleep(s.ctx, d)
}

func killDaemon(s *step) {
	m := s.victim()
	m.killDaemon()
	s.endure("the daemon of %v is killed", m)
	m.startDaemon()
}

func restartDaemon(s *step) {
	m := s.victim()
	s.say("%v$ systemctl restart orch", m)
	m.restartDaemon()
}

// restartDaemon stops the daemon in order, and starts another.
func (m *machine) restartDaemon() {
	if d := m.daemon; d != nil {
		d.settleAddresses((*addresses.Keeper).AnnounceRestart)
		d.handOver()
	}
	m.killDaemon()
	m.sleep(m.ctx, 500*time.Millisecond)
	m.startDaemon()
}

func cutPower(s *step) {
	if m := s.victim(); m.powered {
		m.powerOff()
		s.endure("%v has no power", m)
		m.powerOn()
	}
}

func cutAllPower(s *step) {
	off := s.machinesWhere(func(m *machine) bool { return m.powered })
	for _, m := range off {
		m.powerOff()
	}
	s.endure("no machine has power")
	s.Shuffle(len(off), func(i, j int) { off[i], off[j] = off[j], off[i] })
	for _, m := range off {
		s.say("# %v boots", m)
		m.powerOn()
		s.sleep(s.ctx, s.awhile()/4)
	}
}

func partition(s *step) {
	if s.chance(30) {
		silenceAll(s)
		return
	}
	some := []*machine{s.victim()}
	if second := pick(s, s.machines); s.chance(30) && second != some[0] {
		some = append(some, second)
	}
	others := append(s.machinesWhere(func(m *machine) bool { return !slices.Contains(some, m) }), s.laptop)
	s.setCut(some, others, true)
	s.endure("%v are cut off from the others", some)
	s.setCut(some, others, false)
}

func cutWire(s *step) {
	a, b := []*machine{s.victim()}, []*machine{pick(s, s.machines)}
	s.setCut(a, b, true)
	s.endure("%v cannot reach %v", a[0], b[0])
	s.setCut(a, b, false)
}

func flakyWires(s *step) {
	m := s.victim()
	if s.wires.flaky == nil {
		s.wires.flaky = map[*machine]bool{}
	}
	s.wires.flaky[m] = true
	s.endure("messages of %v come late, and its connections break", m)
	s.wires.flaky[m] = false
}

func changeLeader(s *step) {
	if m := s.leader(); m != nil {
		s.say("# %v misses a heartbeat, and loses its term", m)
		s.group.depose(s.group.leader)
		s.group.disturb()
	}
}

func slowDisk(s *step) {
	m := s.victim()
	m.slowDisk = true
	s.endure("the disk of %v is slow", m)
	m.slowDisk = false
}

func restartEngine(s *step) {
	if m := pick(s, s.machines); m.engine.running {
		m.engine.stop()
		s.endure("the engine of %v is stopped", m)
		if m.powered && !m.engine.running {
			m.engine.start()
		}
	}
}

func hangEngine(s *step) {
	m := pick(s, s.machines)
	m.engine.setHung(true)
	s.endure("the engine of %v hangs", m)
	m.engine.setHung(false)
}

func crashTask(s *step) {
	if c := pick(s, slices.DeleteFunc(s.allContainers(), func(c *container) bool { return !c.isRunning() })); c != nil {
		s.say("# %v crashes", c)
		c.exit(exitFailed)
	}
}

func setClock(s *step) {
	m, by := s.victim(), oneOf(s, 5*time.Second, 2*time.Minute, 3*time.Hour)*oneOf(s, time.Duration(1), -1)
	m.clock.ahead.Add(int64(by))
	s.endure("the clock of %v is wrong by %v", m, by)
	m.clock.ahead.Add(-int64(by))
}

// passHours lets schedules and expiries come due. To the product, all machines were suspended.
func passHours(s *step) {
	s.passTime(oneOf(s, 10*time.Minute, time.Hour, 7*time.Hour, 25*time.Hour))
}

func (s *step) passTime(d time.Duration) {
	s.say("# all machines sleep for %v", d)
	s.skipped.Add(int64(d))
	for _, m := range s.machines {
		m.kernel.enforceFence()
	}
}
