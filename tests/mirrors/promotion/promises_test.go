package promotion

// violation names a promise that a state breaks.
type violation string

const (
	noViolation  violation = ""
	lostWrite    violation = "a copy that can be mounted lacks an acknowledged write"
	twoWriters   violation = "a mounted copy takes another machine's writes"
	copiesDiffer violation = "two current copies differ"
	spoiledCopy  violation = "a current copy is gone, although no disk was lost"
	refusedCopy  violation = "a sound copy fails its check"
	falseToken   violation = "two copies share a token, and differ outside their marks"
	needlessFill violation = "the copies of the last renewal share no token"
	stuck        violation = "no steps lead back to two current copies"
)

// check returns the promise that the state breaks. The search itself finds states that are stuck.
func (m model) check(w *world) violation {
	if v := w.checkCopies(); v != noViolation {
		return v
	}
	if d := w.disks[w.record.primary]; d.whole && !d.restored && m.failsCheck(w) {
		return refusedCopy
	}
	for i, one := range machines {
		for _, other := range machines[:i] {
			if v := checkTokens(&w.disks[one], &w.disks[other]); v != noViolation && v != m.ignores {
				return v
			}
		}
	}
	return noViolation
}

func (w *world) checkCopies() violation {
	r := w.record
	for _, m := range machines {
		d, mounted := w.disks[m], w.processes[m].mode != unmounted
		trusted := m == r.primary || m == r.second && r.current
		switch {
		case trusted && (d.whole && !d.restored || mounted) && !d.durable.has(w.acknowledged):
			return lostWrite
		case trusted && !d.whole && !w.copyLost:
			return spoiledCopy
		case mounted && w.feeder(m) != nobody:
			return twoWriters
		}
	}
	if w.hasTwoCopies() && w.disks[r.primary].cached != w.disks[r.second].cached {
		return copiesDiffer
	}
	return noViolation
}

// checkTokens holds for any two disks, whatever a power cut leaves of them. A join between copies with a shared token
// compares only the marked regions.
func checkTokens(x, y *disk) violation {
	shares := x.tokens.sharedWith(y.tokens) != noToken
	differences := (x.cached ^ y.cached) | (x.cached ^ x.durable) | (y.cached ^ y.durable)
	switch {
	case shares && !(x.marks | y.marks).has(differences):
		return falseToken
	case !shares && x.paired && y.paired:
		return needlessFill
	}
	return noViolation
}

// isHealed reports whether the volume has two copies, and no mark is left on them.
func (w *world) isHealed() bool {
	return w.hasTwoCopies() && w.disks[w.record.primary].marks == 0 && w.disks[w.record.second].marks == 0
}

// hasTwoCopies reports whether the volume is mounted, mirrored and at rest.
func (w *world) hasTwoCopies() bool {
	r := w.record
	p := w.processes[r.primary]
	return r.current && p.mode == mirrored && p.linked && p.peer == r.second && p.writing == 0
}

// mustHeal reports whether the volume must get two copies again without a person. A lost disk together with a second
// fault can leave only a stale copy, which is never promoted.
func (w *world) mustHeal() bool { return !w.copyLost || w.faults == 1 }
