package promotion

// faults are the steps that count against a model's limit.
var faults = []step{
	{"loses power", func(_ model, w *world, at machine) bool {
		w.stop(at)
		w.disks[at].cached = w.disks[at].durable
		return true
	}},
	{"has its processes killed", func(_ model, w *world, at machine) bool {
		w.stop(at)
		return true
	}},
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
	{"loses its link", func(_ model, w *world, at machine) bool {
		p := &w.processes[at]
		linked := p.linked
		p.linked = false
		return linked
	}},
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
	{"seems lost, although it works", func(_ model, w *world, at machine) bool { return at == w.record.primary }},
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
