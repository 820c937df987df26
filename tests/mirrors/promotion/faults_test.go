package promotion

import (
	"fmt"
	"slices"
)

// faultKinds returns the steps that count against the model's limit.
func (m model) faultKinds() []step {
	kinds := slices.Clone(crashes)
	if m.marks {
		for kept := rows(1); kept != 0 && kept <= m.everything(); kept++ {
			kinds = append(kinds, powerCutThatKeeps(kept))
		}
	}
	if !m.prompt {
		kinds = append(kinds, timeouts...)
	}
	if m.snapshots { // only the other disk can show that a copy is from a snapshot
		return append(kinds, step{"returns to its snapshot", model.restoreSnapshot})
	}
	return append(kinds, losses...)
}

// crashes leave each disk with what it has flushed.
var crashes = []step{
	{"loses power", func(_ model, w *world, at machine) bool {
		w.stop(at)
		w.disks[at].cutPower(0)
		return true
	}},
	{"has its processes killed", func(_ model, w *world, at machine) bool {
		w.stop(at)
		return true
	}},
	{"loses its link", func(_ model, w *world, at machine) bool {
		p := &w.processes[at]
		linked := p.linked
		p.linked = false
		return linked
	}},
	{"seems lost, although it works", func(_ model, w *world, at machine) bool { return at == w.record.primary }},
}

func powerCutThatKeeps(kept rows) step {
	return step{fmt.Sprintf("loses power, and keeps the unflushed writes %b", kept), func(_ model, w *world, at machine) bool {
		d := &w.disks[at]
		if unflushed := d.cached ^ d.durable; !unflushed.has(kept) {
			return false
		}
		w.stop(at)
		d.cutPower(kept)
		return true
	}}
}

// losses destroy a copy.
var losses = []step{
	{"loses its disk", func(_ model, w *world, at machine) bool {
		w.stop(at)
		w.disks[at], w.copyLost = disk{}, true
		return true
	}},
	{"is lost for ever", func(_ model, w *world, at machine) bool {
		w.stop(at)
		w.disks[at], w.copyLost = disk{}, true
		w.gone[at] = true
		return !w.gone[a] && !w.gone[b] || !w.gone[a] && !w.gone[c] || !w.gone[b] && !w.gone[c] // two copies need two machines
	}},
}

// timeouts leave a message on its way.
var timeouts = []step{
	{"gets no reply from Raft", func(_ model, w *world, at machine) bool {
		before := w.processes[at]
		w.giveUp(at)
		return w.processes[at] != before
	}},
	{"gets no reply to its invitation", func(_ model, w *world, at machine) bool {
		p := &w.processes[at]
		if p.mode != inviting {
			return false
		}
		p.mode, w.lateInvitation = copying, invitation{p.peer, p.join}
		return true
	}},
}

// arrivals are steps of no machine.
var arrivals = []step{
	{"a late proposal reaches Raft", func(m model, w *world, _ machine) bool {
		late := w.lateProposal
		if late.request == noRequest {
			return false
		}
		w.lateProposal = proposal{}
		m.commit(w, late)
		return true
	}},
	{"a late invitation arrives", func(m model, w *world, _ machine) bool {
		late := w.lateInvitation
		if late.to == nobody {
			return false
		}
		w.lateInvitation = invitation{}
		m.accept(w, late)
		return true
	}},
}
