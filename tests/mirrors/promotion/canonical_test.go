package promotion

import (
	"hash/maphash"
	"math/bits"
)

// canonical gives w the one form of all states that behave like it. The rules only compare epochs and tokens, and treat all machines alike.
func (m model) canonical(w *world) {
	if m.prompt {
		w.lateInvitation = invitation{}
	}
	if w.faults == m.faults {
		w.dropSnapshot()
	}
	w.rankEpochs()
	w.rankTokens()
	w.exchange(a, w.record.primary)
	if w.record.second != nobody {
		w.exchange(b, w.record.second)
		return
	}
	exchanged := *w
	exchanged.exchange(b, c)
	if maphash.Comparable(seed, exchanged) < maphash.Comparable(seed, *w) {
		*w = exchanged
	}
}

// seed orders states. Any order gives the same search.
var seed = maphash.MakeSeed()

// rank replaces numbers below 64 with the lowest that have the same order. Zero stays.
func rank[T ~uint8](numbers []*T) {
	used := uint64(1)
	for _, n := range numbers {
		used |= 1 << *n
	}
	for _, n := range numbers {
		*n = T(bits.OnesCount64(used & (1<<*n - 1)))
	}
}

func (w *world) proposals() [7]*proposal {
	p := &w.processes
	return [...]*proposal{&w.lateProposal, &p[a].asked, &p[a].granted, &p[b].asked, &p[b].granted, &p[c].asked, &p[c].granted}
}

func (w *world) rankEpochs() {
	all := make([]*epoch, 0, 32)
	all = append(all, &w.record.epoch, &w.record.since, &w.lateInvitation.epoch, &w.snapshot.disk.epoch)
	for _, m := range machines {
		all = append(all, &w.disks[m].epoch, &w.processes[m].join)
	}
	for _, p := range w.proposals() {
		if p.request != noRequest {
			all = append(all, &p.base, &p.next.epoch, &p.next.since)
		}
	}
	rank(all)
}

func (w *world) rankTokens() {
	all := make([]*token, 0, 16)
	all = append(all, &w.snapshot.disk.tokens.earlier, &w.snapshot.disk.tokens.latest)
	for _, m := range machines {
		all = append(all, &w.disks[m].tokens.earlier, &w.disks[m].tokens.latest, &w.processes[m].shared)
	}
	rank(all)
}

// exchange gives two machines each other's names.
func (w *world) exchange(x, y machine) {
	if x == y {
		return
	}
	w.disks[x], w.disks[y] = w.disks[y], w.disks[x]
	w.processes[x], w.processes[y] = w.processes[y], w.processes[x]
	w.gone[x], w.gone[y] = w.gone[y], w.gone[x]
	name := [...]machine{nobody, a, b, c}
	name[x], name[y] = y, x
	rename := func(machines ...*machine) {
		for _, m := range machines {
			*m = name[*m]
		}
	}
	rename(&w.record.primary, &w.record.second, &w.lateInvitation.to, &w.snapshot.of)
	rename(&w.processes[a].peer, &w.processes[b].peer, &w.processes[c].peer)
	for _, p := range w.proposals() {
		rename(&p.next.primary, &p.next.second)
	}
}
