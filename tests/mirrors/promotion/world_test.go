package promotion

// machine names a machine. The zero value is none.
type machine uint8

const (
	nobody machine = iota
	a
	b
	c
)

var machines = []machine{a, b, c}

func (m machine) String() string { return [...]string{"nobody", "A", "B", "C"}[m] }

// epoch is the mirror's counter.
type epoch uint8

// rows is a set of writes, with one bit for each.
type rows uint8

func (r rows) has(all rows) bool { return r&all == all }

// record is what Raft holds.
type record struct {
	epoch           epoch
	primary, second machine // no second: all other copies are stale
	current         bool    // false while the second copy joins
	since           epoch   // of the primary's last claim; only searches with snapshots store it
}

// request is a kind of change of the record.
type request uint8

const (
	noRequest request = iota
	goAlone           // the primary marks the second copy as stale
	beginJoin         // the primary names a machine for a new second copy
	endJoin           // the primary marks that copy as current
)

// proposal is a change on its way to Raft.
type proposal struct {
	request request
	base    epoch // of the record that the proposer has read
	next    record
}

// invitation asks a machine to give up its copy and to accept a new one.
type invitation struct {
	to    machine
	epoch epoch
}

// disk has a machine's copy. A power cut can lose cached and unflushedMarks.
type disk struct {
	durable, cached rows
	whole           bool  // false: the copy is missing, or a join has not filled it
	epoch           epoch // of the last invitation that was accepted, or of the last claim

	marks          rows
	unflushedMarks rows // only a mistake leaves any
	tokens         tokens

	// No rule reads these. They say what the promises may ask for.
	paired   bool // one of the two copies of the last renewal
	restored bool // from a snapshot, and neither mounted nor invited since
	ahead    bool // has taken data from the snapshot's machine, after the snapshot
}

func (d *disk) flush() { d.durable, d.unflushedMarks = d.cached, 0 }

// cutPower loses all that is not flushed, except for the kept writes.
func (d *disk) cutPower(kept rows) {
	d.durable = d.durable&^kept | d.cached&kept
	d.cached = d.durable
	d.marks &^= d.unflushedMarks
	d.unflushedMarks = 0
}

// mode is what a machine does with its copy.
type mode uint8

const (
	unmounted mode = iota
	alone          // flushes need only this disk
	inviting       // the same, while an invitation is out
	copying        // the same, while the peer's copy is filled
	mirrored       // flushes need both disks, and wait if the link is broken
)

// process is what a machine forgets when it stops.
type process struct {
	mode   mode
	peer   machine
	linked bool  // the connection to the peer works
	join   epoch // of the join with the peer

	asked   proposal // has not reached Raft
	granted proposal // is committed, and the reply has not arrived

	writing         rows // not acknowledged
	toLocal, toPeer bool // that write has yet to reach the disk

	routine routine
	done    uint8 // steps of the routine
	regions rows  // that a join has yet to compare, or that a clearing has picked
	shared  token // that both copies had when the join began
}

// inProgress returns the write that has yet to reach a disk.
func (p *process) inProgress() rows {
	if p.toLocal || p.toPeer {
		return p.writing
	}
	return 0
}

// goAlone forgets the peer.
func (p *process) goAlone() { *p = process{mode: alone, writing: p.writing, toLocal: p.toLocal} }

// world is one state of the model. It is comparable.
type world struct {
	record    record
	disks     [c + 1]disk
	processes [c + 1]process
	gone      [c + 1]bool // the machine never returns

	// Their senders have given up on these messages, which can still arrive.
	lateProposal   proposal
	lateInvitation invitation

	snapshot snapshot

	acknowledged rows
	written      uint8 // number of writes
	faults       uint8
	promotions   uint8
	copyLost     bool // a fault has destroyed a disk or a machine, or has restored a snapshot
}

// healthy returns the first state: A is the primary, and B has a current copy. Both have one acknowledged write.
func (m model) healthy() world {
	w := world{record: record{epoch: 1, primary: a, second: b, current: true}, acknowledged: 1, written: 1}
	w.disks[a] = disk{durable: 1, cached: 1, whole: true}
	w.disks[b] = disk{durable: 1, cached: 1, whole: true, epoch: 1}
	w.processes[a] = process{mode: mirrored, peer: b, linked: true, join: 1}
	w.gone[c] = m.twoMachines
	if m.marks {
		w.disks[a].tokens, w.disks[a].paired = tokens{latest: 1}, true
		w.disks[b].tokens, w.disks[b].paired = tokens{latest: 1}, true
	}
	return w
}

// feeder returns the machine whose link writes to m's disk.
func (w *world) feeder(m machine) machine {
	for _, other := range machines {
		if p := w.processes[other]; p.linked && p.peer == m {
			return other
		}
	}
	return nobody
}

// closeLinkTo ends the link that writes to m's disk.
func (w *world) closeLinkTo(m machine) { w.processes[w.feeder(m)].linked = false }

// giveUp lets m stop waiting for Raft. Its proposal can still arrive.
func (w *world) giveUp(m machine) {
	p := &w.processes[m]
	if p.asked.request != noRequest {
		w.lateProposal = p.asked
	}
	p.asked, p.granted = proposal{}, proposal{}
}

// stop ends m's processes, and with them its links.
func (w *world) stop(m machine) {
	w.giveUp(m)
	if p := w.processes[m]; p.mode == inviting {
		w.lateInvitation = invitation{p.peer, p.join}
	}
	w.processes[m] = process{}
	w.closeLinkTo(m)
}
