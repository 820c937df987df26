package promotion

import "cmp"

// These mistakes are in the check before a mount.
const (
	askNoCount     mistake = "the primary does not ask for the second copy's count"
	askHigherCount mistake = "the second copy answers with the higher of its counts"
)

// snapshot is what a machine's disk had flushed at an earlier time.
type snapshot struct {
	of   machine
	disk disk
}

// takeSnapshot happens once in a history.
func (m model) takeSnapshot(w *world, at machine) bool {
	if !m.snapshots || w.snapshot.of != nobody || w.copyLost {
		return false
	}
	d := w.disks[at]
	d.cutPower(0)
	d.paired = false
	w.snapshot = snapshot{at, d}
	return true
}

func (w *world) dropSnapshot() {
	w.snapshot = snapshot{}
	for _, m := range machines {
		w.disks[m].ahead = false
	}
}

// feed changes the content of the peer's copy.
func (w *world) feed(at machine, content rows) {
	peer := &w.disks[w.processes[at].peer]
	if at == w.snapshot.of && content != peer.cached {
		peer.ahead = true
	}
	peer.cached = content
}

// restoreSnapshot leaves out the histories that the tokens cannot show: the machine has sent data after its snapshot,
// and the pair has not renewed its token since. Nothing is promised about the writes that an unnoticed snapshot lacks.
func (model) restoreSnapshot(w *world, at machine) bool {
	old := w.snapshot.disk
	if w.snapshot.of != at {
		return false
	}
	for _, other := range machines {
		if d := w.disks[other]; d.ahead && d.tokens.sharedWith(old.tokens) != noToken {
			return false
		}
	}
	w.stop(at)
	w.dropSnapshot()
	old.restored = true
	w.disks[at], w.copyLost = old, true
	if !w.mustNoticeSnapshot(at) {
		w.acknowledged &= old.durable
	}
	return true
}

// mustNoticeSnapshot reports whether a restored copy must never be mounted: it is stale, or it is older than the last
// claim, or than the last renewal with a current copy.
func (w *world) mustNoticeSnapshot(at machine) bool {
	r := w.record
	renewed := w.disks[r.primary].tokens.sharedWith(w.disks[r.second].tokens) == noToken
	switch {
	case !w.hasAllWrites(at):
		return true
	case at == r.primary:
		return r.current && renewed
	case at == r.second:
		return renewed
	}
	return true
}

// hasAllWrites reports whether a copy's note is whole, and from the last claim or later.
func (w *world) hasAllWrites(m machine) bool {
	return w.disks[m].whole && w.disks[m].epoch >= w.record.since
}

// failsCheck reports whether the primary's copy must not be mounted. A current second copy answers with the lower of
// its counts, because it may have been the primary when a renewal was cut short.
func (m model) failsCheck(w *world) bool {
	r := w.record
	if !w.hasAllWrites(r.primary) {
		return true
	}
	if !r.current || !w.hasAllWrites(r.second) || m.mistake == askNoCount {
		return false
	}
	second := w.disks[r.second].tokens
	count := cmp.Or(second.earlier, second.latest)
	if m.mistake == askHigherCount {
		count = second.latest
	}
	return count > w.disks[r.primary].tokens.latest
}
