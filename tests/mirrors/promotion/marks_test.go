package promotion

import "slices"

// These mistakes need a search with marks.
const (
	unflushedMark   mistake = "a mark is not flushed before its write"
	unmarkedCheck   mistake = "the check of a copy writes without a mark"
	ignorePeerMarks mistake = "a join ignores the second copy's marks"
	forgetRewritten mistake = "a fill from nothing ignores the marks after its first pass"
	compareBusy     mistake = "a join compares a region with a write in progress"
	earlyPeerClear  mistake = "the second copy takes the token and clears its marks before the primary has flushed"
	earlyPeerFlush  mistake = "a join flushes the second copy only before flushes wait for it"
	keepPeerToken   mistake = "a second copy without a shared token keeps its own"
	keepOtherToken  mistake = "a second copy keeps another token beside the shared one"
	dropOwnToken    mistake = "the primary drops its token for a new partner"
	hastyRenewal    mistake = "the primary stores the new token alone before the second copy has it"
	clearAlone      mistake = "the primary clears marks while it is alone"
	clearBusy       mistake = "a clearing picks a region with a write in progress"
	clearRewritten  mistake = "a clearing ignores later writes"
	clearOwnCached  mistake = "a clearing does not flush the primary"
	clearPeerCached mistake = "a clearing does not flush the second copy"
	clearUnrenewed  mistake = "a clearing does not renew the token"
)

// token stands for both a count and a random number: a later token is higher than all others.
type token uint8

const noToken token = 0

// tokens are those of one disk. It has an earlier one only during a renewal.
type tokens struct{ earlier, latest token }

func (t tokens) sharedWith(other tokens) token {
	for _, own := range [...]token{t.latest, t.earlier} {
		if own != noToken && (own == other.latest || own == other.earlier) {
			return own
		}
	}
	return noToken
}

func (w *world) freshToken() token {
	highest := w.snapshot.disk.tokens.latest
	for _, m := range machines {
		highest = max(highest, w.disks[m].tokens.latest)
	}
	return highest + 1
}

// everything returns all regions.
func (m model) everything() rows { return 1<<(m.writes+1) - 1 }

// regionOf returns the rows that share a mark with these.
func (m model) regionOf(r rows) rows {
	if m.oneRegion && r != 0 {
		return m.everything()
	}
	return r
}

// mark comes before a write reaches either disk. It takes the region from a clearing that has picked it.
func (m model) mark(w *world, at machine, write rows) {
	d, p, region := &w.disks[at], &w.processes[at], m.regionOf(write)
	if m.mistake == unflushedMark {
		d.unflushedMarks |= region &^ d.marks
	}
	d.marks |= region
	if p.routine == clearing && m.mistake != clearRewritten {
		p.regions &^= region
	}
}

// recoverLog is the write of a check before a mount. A machine that has read an old record checks its copy too. If that
// breaks a link, it counts as that fault.
func (m model) recoverLog(w *world, at machine) bool {
	if !m.marks || w.processes[at].mode != unmounted || !w.disks[at].whole || w.written > m.writes {
		return false
	}
	if w.record.primary != at && w.feeder(at) != nobody {
		return false
	}
	w.closeLinkTo(at)
	write := w.nextWrite()
	if m.mistake != unmarkedCheck {
		m.mark(w, at, write)
	}
	w.disks[at].cached |= write
	return true
}

// beginJoin leaves the second copy only the shared token. The primary's later writes reach that copy, and no other
// partner of it has marks for them.
func (m model) beginJoin(w *world, at machine) {
	p := &w.processes[at]
	own, peer := &w.disks[at], &w.disks[p.peer]
	p.shared = own.tokens.sharedWith(peer.tokens)
	keeps := m.mistake == keepPeerToken && p.shared == noToken || m.mistake == keepOtherToken && p.shared != noToken
	if !keeps {
		peer.tokens = tokens{latest: p.shared}
	}
	if p.shared != noToken {
		p.routine, p.regions = resync, own.marks
		if m.mistake != ignorePeerMarks {
			p.regions |= peer.marks
		}
		return
	}
	p.routine, p.regions = prefill, m.everything()&^own.marks
	if m.mistake == dropOwnToken {
		own.tokens = tokens{}
	}
}

func (m model) pickMarks(w *world, at machine) bool {
	p := &w.processes[at]
	if p.mode != mirrored || !p.linked || p.routine != noRoutine {
		return false
	}
	p.routine, p.regions = clearing, w.disks[at].marks
	if m.mistake != clearBusy {
		p.regions &^= m.regionOf(p.inProgress())
	}
	return p.regions != 0
}

// routine is a series of steps of the primary. Writes and faults can come between any two.
type routine uint8

const (
	noRoutine routine = iota
	resync            // a join of copies that share a token
	prefill           // the first pass of any other join: writes go only to the primary's disk
	refill            // its second pass
	clearing
)

// routines returns the steps of each routine.
func (m model) routines() [clearing + 1][]step {
	renewal := []step{offerToken, handToken, settleToken}
	if m.mistake == hastyRenewal {
		renewal = []step{offerToken, settleToken, handToken}
	}
	join := slices.Concat(
		[]step{compareRegion},
		m.unless(earlyPeerClear, flushOwn),
		[]step{offerToken, flushPeer, handToken, clearPeerMarks, settleToken, awaitPeer},
		m.unless(earlyPeerFlush, flushPeer),
		[]step{markWhole},
	)
	return [...][]step{
		resync:  slices.Concat(renewal, join),
		prefill: {compareRegion, leadWrites},
		refill:  join,
		clearing: slices.Concat(
			m.unless(clearOwnCached, flushOwn),
			m.unless(clearPeerCached, flushPeer),
			m.unless(clearUnrenewed, renewal...),
			[]step{clearPicked},
		),
	}
}

// unless returns the steps that a mistake leaves out.
func (m model) unless(omission mistake, steps ...step) []step {
	if m.mistake == omission {
		return nil
	}
	return steps
}

// local returns a step of a routine that the primary can take before it notices a broken link.
func local(name string, do func(w *world, p *process, own *disk)) step {
	return step{name, func(_ model, w *world, at machine) bool {
		w.processes[at].done++
		do(w, &w.processes[at], &w.disks[at])
		return true
	}}
}

// remote returns a step of a routine that needs the link.
func remote(name string, do func(p *process, own, peer *disk)) step {
	return step{name, func(_ model, w *world, at machine) bool {
		p := &w.processes[at]
		if !p.linked {
			return false
		}
		p.done++
		do(p, &w.disks[at], &w.disks[p.peer])
		return true
	}}
}

var (
	offerToken = local("stores a new token beside its old one", func(w *world, p *process, own *disk) {
		kept := p.shared
		if kept == noToken {
			kept = own.tokens.latest
		}
		own.tokens, p.shared = tokens{kept, w.freshToken()}, noToken
		for _, other := range machines {
			if d := &w.disks[other]; d != own && other != p.peer {
				d.paired = false
			}
		}
	})
	handToken = remote("has the second copy store the new token alone", func(_ *process, own, peer *disk) {
		peer.tokens = tokens{latest: own.tokens.latest}
		own.paired, peer.paired = true, true
	})
	settleToken = local("stores the new token alone", func(_ *world, _ *process, own *disk) { own.tokens.earlier = noToken })

	flushOwn       = local("flushes its disk", func(_ *world, _ *process, own *disk) { own.flush() })
	flushPeer      = remote("has the second copy flushed", func(_ *process, _, peer *disk) { peer.flush() })
	clearPeerMarks = remote("has the second copy clear its marks", func(_ *process, _, peer *disk) { peer.marks = 0 })
	awaitPeer      = local("lets flushes wait for the second copy", func(_ *world, p *process, _ *disk) { p.mode = mirrored })

	// These two end their routines.
	markWhole = remote("has the second copy marked as whole", func(p *process, _, peer *disk) {
		peer.whole = true
		p.routine, p.done = noRoutine, 0
	})
	clearPicked = local("clears the picked marks", func(_ *world, p *process, own *disk) {
		own.marks &^= p.regions
		p.routine, p.done, p.regions = noRoutine, 0, 0
	})
)

// compareRegion repeats until no region is left. It awaits a write in progress, which may have begun before the join.
var compareRegion = step{"compares a region", func(m model, w *world, at machine) bool {
	p := &w.processes[at]
	region := m.regionOf(p.regions & -p.regions)
	if !p.linked || p.inProgress()&region != 0 && m.mistake != compareBusy {
		return false
	}
	w.feed(at, w.disks[p.peer].cached&^region|w.disks[at].cached&region)
	p.regions &^= region
	if p.regions == 0 {
		p.done++
	}
	return true
}}

var leadWrites = step{"leads new writes to the second copy", func(m model, w *world, at machine) bool {
	p := &w.processes[at]
	if !p.linked {
		return false
	}
	p.routine, p.done = refill, 0
	if m.mistake != forgetRewritten {
		p.regions = w.disks[at].marks
	}
	return true
}}
