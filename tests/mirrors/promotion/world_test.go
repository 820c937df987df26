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

// disk has a machine's copy. Only cached is lost in a power cut.
type disk struct {
	durable, cached rows
	whole           bool  // false: the copy is missing, or a join has not filled it
	epoch           epoch // of the last invitation that was accepted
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

	writing rows // not acknowledged
	sent    bool // the peer has that write
}

// world is one state of the model. It is comparable.
type world struct {
	record    record
	disks     [c + 1]disk
	processes [c + 1]process
	gone      [c + 1]bool // the machine never returns

	// Their senders have given up on these messages, which can still arrive.
	lateProposal   proposal
	lateInvitation invitation

	acknowledged rows
	written      uint8 // number of writes
	faults       uint8
	promotions   uint8
	copyLost     bool // a fault has destroyed a disk or a machine
}

// healthy returns the first state: A is the primary, and B has a current copy. Both have one acknowledged write.
func healthy() world {
	w := world{record: record{epoch: 1, primary: a, second: b, current: true}, acknowledged: 1, written: 1}
	w.disks[a] = disk{durable: 1, cached: 1, whole: true}
	w.disks[b] = disk{durable: 1, cached: 1, whole: true, epoch: 1}
	w.processes[a] = process{mode: mirrored, peer: b, linked: true, join: 1}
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
