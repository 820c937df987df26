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
	{"puts its write on its own disk", model.store},
	{"sends its write", model.send},
	{"flushes and acknowledges", model.flush},
	{"asks to go alone", model.askToGoAlone},
	{"gives up a broken join, without a commit", model.giveUpJoin},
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
	{"checks its copy, which writes", model.recoverLog},
	{"picks marks to clear", model.pickMarks},
	{"has a snapshot taken", model.takeSnapshot},
	{"takes a shortcut", model.shortcut},
}

func (m model) write(w *world, at machine) bool {
	p := &w.processes[at]
	if p.mode == unmounted || p.writing != 0 || w.written > m.writes {
		return false
	}
	p.writing = w.nextWrite()
	if !m.marks {
		w.disks[at].cached |= p.writing
		p.toPeer = p.mode == mirrored
		return true
	}
	m.mark(w, at, p.writing)
	p.toLocal, p.toPeer = true, p.mode == copying && p.routine != prefill || p.mode == mirrored
	return true
}

func (w *world) nextWrite() rows {
	w.written++
	return 1 << (w.written - 1)
}

func (model) store(w *world, at machine) bool {
	p := &w.processes[at]
	if !p.toLocal {
		return false
	}
	w.disks[at].cached |= p.writing
	p.toLocal = false
	return true
}

func (model) send(w *world, at machine) bool {
	p := &w.processes[at]
	if !p.linked || !p.toPeer {
		return false
	}
	w.feed(at, w.disks[p.peer].cached|p.writing)
	p.toPeer = false
	return true
}

func (m model) flush(w *world, at machine) bool {
	p := &w.processes[at]
	if p.writing == 0 || p.inProgress() != 0 || p.mode == mirrored && !p.linked {
		return false
	}
	w.disks[at].flush()
	if p.mode == mirrored && m.mistake != ignoreFlush {
		w.disks[p.peer].flush()
	}
	w.acknowledged |= p.writing
	p.writing = 0
	return true
}

// ask sends a proposal. A machine waits for one at a time.
func (m model) ask(w *world, at machine, r request, base epoch, next record) bool {
	p := &w.processes[at]
	if p.asked.request != noRequest || p.granted.request != noRequest {
		return false
	}
	p.asked = proposal{r, base, next}
	if m.prompt {
		m.reachRaft(w, at)
		m.getReply(w, at)
	}
	return true
}

// claim proposes the next epoch with a stale second copy, or none. The note has that epoch first, and the old
// primary's link ends before that: a snapshot with this note must have all its writes.
func (m model) claim(w *world, at machine, r request, second machine) bool {
	next := record{epoch: w.record.epoch + 1, primary: at, second: second}
	if m.snapshots {
		w.closeLinkTo(at)
		w.disks[at].epoch, next.since = next.epoch, next.epoch
	}
	return m.ask(w, at, r, w.record.epoch, next)
}

// askToGoAlone comes before each mount of the primary, and after each broken link.
func (m model) askToGoAlone(w *world, at machine) bool {
	p, r := w.processes[at], w.record
	needed := p.mode != alone && !p.linked && (p.mode != inviting || w.gone[p.peer])
	if !needed || r.primary != at || m.failsCheck(w) && m.mistake != mountMissing {
		return false
	}
	return m.claim(w, at, goAlone, nobody)
}

// giveUpJoin needs no commit, because the primary has not proposed the join's end.
func (model) giveUpJoin(w *world, at machine) bool {
	p := &w.processes[at]
	if p.mode != copying || p.linked || p.asked.request != noRequest || p.granted.request != noRequest {
		return false
	}
	p.goAlone()
	return true
}

// promote is the leader's step: it exchanges the roles of two current copies, and knows nothing about their disks.
// It may do so once for each fault, whether or not the primary is lost, and whenever the primary reports a failed check.
func (m model) promote(w *world, at machine) bool {
	r := w.record
	if r.second != at || !r.current && m.mistake != promoteJoining {
		return false
	}
	if reported := m.failsCheck(w) && w.hasAllWrites(at); !reported {
		if w.promotions >= w.faults {
			return false
		}
		w.promotions++
	}
	w.record = record{epoch: r.epoch + 1, primary: at, second: r.primary, current: true, since: r.since}
	if m.mistake == promoteMissing {
		w.record.second, w.record.current = nobody, false
	}
	return true
}

func askForJoin(second machine) func(model, *world, machine) bool {
	return func(m model, w *world, at machine) bool {
		r := w.record
		if w.processes[at].mode != alone || r.primary != at || second == at || w.gone[second] {
			return false
		}
		return m.claim(w, at, beginJoin, second)
	}
}

// askToEndJoin names the join's own epoch. The primary waits for the peer already, because the commit can happen at
// any later time.
func (m model) askToEndJoin(w *world, at machine) bool {
	p := w.processes[at]
	ended := p.mode == mirrored && p.routine != resync && p.routine != refill
	if !ended || !p.linked || w.record.current || w.record.epoch != p.join {
		return false
	}
	return m.ask(w, at, endJoin, p.join, record{epoch: p.join, primary: at, second: p.peer, current: true, since: w.record.since})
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
		p.goAlone()
		w.disks[at].restored = false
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
	d := &w.disks[i.to]
	if !m.marks {
		*d = disk{}
	}
	d.epoch, d.whole, d.restored = i.epoch, false, false
	return true
}

func (m model) invite(w *world, at machine) bool {
	p := &w.processes[at]
	if p.mode != inviting || w.processes[p.peer].mode != unmounted {
		return false
	}
	p.mode, p.linked = copying, m.accept(w, invitation{p.peer, p.join})
	if m.marks && p.linked {
		m.beginJoin(w, at)
	}
	return true
}

// fill is the whole join of a search without marks.
func (m model) fill(w *world, at machine) bool {
	p := &w.processes[at]
	if m.marks || p.mode != copying || !p.linked {
		return false
	}
	second := &w.disks[p.peer]
	second.cached, second.whole = w.disks[at].cached, true
	if m.mistake != unflushedJoin {
		second.flush()
	}
	p.mode = mirrored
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
		p.mode, p.toPeer = alone, false
	case broken && m.mistake == reconnect && !w.gone[p.peer] && w.processes[p.peer].mode == unmounted && w.disks[p.peer].whole:
		p.linked = true
	case m.mistake == resumeMirror && *p == process{} && r.primary == at && r.current &&
		w.disks[at].whole && w.disks[r.second].whole && w.processes[r.second].mode == unmounted:
		*p = process{mode: mirrored, peer: r.second, linked: true, join: r.epoch}
	case m.mistake == clearAlone && p.mode == alone && p.writing == 0:
		w.disks[at].flush()
		w.disks[at].marks = 0
	default:
		return false
	}
	return true
}
