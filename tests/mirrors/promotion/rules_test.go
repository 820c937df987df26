package promotion

// mistake breaks one rule on purpose, to show that the search notices.
type mistake string

const (
	noMistake         mistake = ""
	ignoreFlush       mistake = "the second copy ignores flushes"
	aloneAfterTimeout mistake = "the primary goes on alone without a commit"
	aloneByReading    mistake = "the primary goes on alone because it reads that the copy still joins"
	reconnect         mistake = "a broken link connects again"
	resumeMirror      mistake = "a restarted primary keeps its second copy"
	unflushedJoin     mistake = "a join ends without a flush"
	blindCommit       mistake = "a commit does not compare the epoch"
	promoteJoining    mistake = "a joining copy is promoted"
	promoteMissing    mistake = "a promotion makes the other copy stale before the new primary has checked its own"
	mountMissing      mistake = "a missing copy is mounted"
	keepOldLink       mistake = "the new primary keeps the old one's link"
	acceptOld         mistake = "a copy accepts an old invitation"
)

// step is something that a machine may do. try changes the world and returns true, or returns false.
type step struct {
	name string
	try  func(m model, w *world, at machine) bool
}

// steps are the rules. A machine reads only its own disk and process, and the record. A proposal from an old reading
// of the record is refused like one that was delayed, so the model needs no old readings.
var steps = []step{
	{"writes", model.write},
	{"sends its write", model.send},
	{"flushes and acknowledges", model.flush},
	{"asks to go alone", model.askToGoAlone},
	{"is promoted", model.promote},
	{"asks for a join of A", askForJoin(a)},
	{"asks for a join of B", askForJoin(b)},
	{"asks for a join of C", askForJoin(c)},
	{"asks to end the join", model.askToEndJoin},
	{"reaches Raft", model.reachRaft},
	{"gets Raft's reply", model.getReply},
	{"reaches the machine that it invites", model.invite},
	{"fills the second copy", model.fill},
	{"sees that it is not the primary, and unmounts", model.stepDown},
	{"takes a shortcut", model.shortcut},
}

func (m model) write(w *world, at machine) bool {
	p := &w.processes[at]
	if p.mode == unmounted || p.writing != 0 || w.written > m.writes {
		return false
	}
	p.writing = 1 << w.written
	w.written++
	w.disks[at].cached |= p.writing
	return true
}

func (model) send(w *world, at machine) bool {
	p := &w.processes[at]
	if p.mode != mirrored || !p.linked || p.writing == 0 || p.sent {
		return false
	}
	w.disks[p.peer].cached |= p.writing
	p.sent = true
	return true
}

func (m model) flush(w *world, at machine) bool {
	p := &w.processes[at]
	if p.writing == 0 || p.mode == mirrored && (!p.linked || !p.sent) {
		return false
	}
	w.disks[at].durable = w.disks[at].cached
	if p.mode == mirrored && m.mistake != ignoreFlush {
		w.disks[p.peer].durable = w.disks[p.peer].cached
	}
	w.acknowledged |= p.writing
	p.writing, p.sent = 0, false
	return true
}

// ask sends a proposal. A machine waits for one at a time.
func (w *world) ask(at machine, r request, base epoch, next record) bool {
	p := &w.processes[at]
	if p.asked.request != noRequest || p.granted.request != noRequest {
		return false
	}
	p.asked = proposal{r, base, next}
	return true
}

// askToGoAlone comes before each mount of the primary, and after each broken link.
func (m model) askToGoAlone(w *world, at machine) bool {
	p, r := w.processes[at], w.record
	needed := p.mode != alone && !p.linked && (p.mode != inviting || w.gone[p.peer])
	if !needed || r.primary != at || !w.disks[at].whole && m.mistake != mountMissing {
		return false
	}
	return w.ask(at, goAlone, r.epoch, record{epoch: r.epoch + 1, primary: at})
}

// promote is the leader's step: it exchanges the roles of two current copies, and knows nothing about their disks.
// It may do so once for each fault, whether or not the primary is lost, and whenever the primary reports a missing copy.
func (m model) promote(w *world, at machine) bool {
	r := w.record
	if r.second != at || !r.current && m.mistake != promoteJoining {
		return false
	}
	if reported := !w.disks[r.primary].whole && w.disks[at].whole; !reported {
		if w.promotions >= w.faults {
			return false
		}
		w.promotions++
	}
	w.record = record{epoch: r.epoch + 1, primary: at, second: r.primary, current: true}
	if m.mistake == promoteMissing {
		w.record.second, w.record.current = nobody, false
	}
	return true
}

func askForJoin(second machine) func(model, *world, machine) bool {
	return func(_ model, w *world, at machine) bool {
		r := w.record
		if w.processes[at].mode != alone || r.primary != at || second == at || w.gone[second] {
			return false
		}
		return w.ask(at, beginJoin, r.epoch, record{epoch: r.epoch + 1, primary: at, second: second})
	}
}

// askToEndJoin names the join's own epoch. The primary waits for the peer already, because the commit can happen at
// any later time.
func (model) askToEndJoin(w *world, at machine) bool {
	p := w.processes[at]
	if p.mode != mirrored || !p.linked || w.record.current || w.record.epoch != p.join {
		return false
	}
	return w.ask(at, endJoin, p.join, record{epoch: p.join, primary: at, second: p.peer, current: true})
}

func (m model) commit(w *world, p proposal) bool {
	if p.base != w.record.epoch && m.mistake != blindCommit {
		return false
	}
	w.record = p.next
	return true
}

func (m model) reachRaft(w *world, at machine) bool {
	p := &w.processes[at]
	if p.asked.request == noRequest {
		return false
	}
	if m.commit(w, p.asked) {
		p.granted = p.asked
	}
	p.asked = proposal{}
	return true
}

func (m model) getReply(w *world, at machine) bool {
	p := &w.processes[at]
	granted := p.granted
	p.granted = proposal{}
	switch granted.request {
	case noRequest:
		return false
	case goAlone:
		if !w.disks[at].whole && m.mistake != mountMissing {
			break
		}
		if m.mistake != keepOldLink {
			w.closeLinkTo(at)
		}
		*p = process{mode: alone, writing: p.writing}
	case beginJoin:
		p.mode, p.peer, p.join = inviting, granted.next.second, granted.next.epoch
	case endJoin:
	}
	return true
}

// accept gives up a copy for a join. The epoch is on the disk before the first write of the join.
func (m model) accept(w *world, i invitation) bool {
	if w.gone[i.to] || w.processes[i.to].mode != unmounted || i.epoch <= w.disks[i.to].epoch && m.mistake != acceptOld {
		return false
	}
	w.closeLinkTo(i.to)
	w.disks[i.to] = disk{epoch: i.epoch}
	return true
}

func (m model) invite(w *world, at machine) bool {
	p := &w.processes[at]
	if p.mode != inviting || w.processes[p.peer].mode != unmounted {
		return false
	}
	p.mode, p.linked = copying, m.accept(w, invitation{p.peer, p.join})
	return true
}

func (m model) fill(w *world, at machine) bool {
	p := &w.processes[at]
	if p.mode != copying || !p.linked {
		return false
	}
	second := &w.disks[p.peer]
	second.cached, second.whole = w.disks[at].cached, true
	if m.mistake != unflushedJoin {
		second.durable = second.cached
	}
	p.mode, p.sent = mirrored, p.writing != 0
	return true
}

func (model) stepDown(w *world, at machine) bool {
	if w.processes[at].mode == unmounted || w.record.primary == at {
		return false
	}
	w.stop(at)
	return true
}

// shortcut has the mistakes that are steps of their own.
func (m model) shortcut(w *world, at machine) bool {
	p, r := &w.processes[at], w.record
	broken := p.mode == mirrored && !p.linked
	switch {
	case broken && m.mistake == aloneAfterTimeout, broken && m.mistake == aloneByReading && r.primary == at && !r.current:
		p.mode = alone
	case broken && m.mistake == reconnect && !w.gone[p.peer] && w.processes[p.peer].mode == unmounted && w.disks[p.peer].whole:
		p.linked = true
	case m.mistake == resumeMirror && *p == process{} && r.primary == at && r.current &&
		w.disks[at].whole && w.disks[r.second].whole && w.processes[r.second].mode == unmounted:
		*p = process{mode: mirrored, peer: r.second, linked: true, join: r.epoch}
	default:
		return false
	}
	return true
}
