package membership

import (
	"log/slog"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/orch-dev/orch/pkg/api"
)

// Broadcast tells every other node that the endpoint of a task on this node died. The nodes then
// take the endpoint out of service before they learn of it from Raft. Delivery is not guaranteed.
func (m *Members) Broadcast(task api.TaskID) {
	if m.list.Load() == nil || !m.hints.first(task) {
		return
	}
	msg := encodeHint(task)
	// Direct messages take a millisecond. Gossip repeats the lost ones.
	m.sendToAll(msg)
	m.hints.queue.QueueBroadcast(broadcast(msg))
}

// Remind repeats a Broadcast. No node passes the reminder on.
func (m *Members) Remind(task api.TaskID) { m.sendToAll(append([]byte{reminderKind}, task...)) }

// Hints delivers each task whose endpoint died, as reported by the task's node: once, and again
// for each reminder. A reader that is more than hintsWaiting behind misses some.
// All calls return the same channel.
func (m *Members) Hints() <-chan api.TaskID { return m.hints.out }

// AnnounceHalt tells every other live node that a task on this node is stopping. Delivery is not guaranteed, and no
// node passes the message on.
func (m *Members) AnnounceHalt(task api.TaskID) { m.sendToAll(append([]byte{haltKind}, task...)) }

// Halts delivers the task of each AnnounceHalt of another node. A reader that is more than hintsWaiting behind misses
// some. All calls return the same channel.
func (m *Members) Halts() <-chan api.TaskID { return m.hints.halts }

// hints sends and receives hints, as a part of a memberlist.Delegate.
type hints struct {
	log   *slog.Logger
	out   chan api.TaskID
	halts chan api.TaskID
	queue memberlist.TransmitLimitedQueue

	mu   sync.Mutex
	seen map[api.TaskID]bool
	old  []api.TaskID // the keys of seen, oldest first
}

const (
	hintsWaiting = 1024 // for the reader
	hintsSeen    = 4096 // remembered, to pass on each hint once
	hintKind     = 'd'  // first byte of the message: an endpoint died
	reminderKind = 'r'  // first byte of the message: it is still dead
	haltKind     = 'h'  // first byte of the message: a task stops with its machine
)

func (h *hints) init(log *slog.Logger, nodes func() int) {
	h.log = log
	h.out = make(chan api.TaskID, hintsWaiting)
	h.halts = make(chan api.TaskID, hintsWaiting)
	h.queue.NumNodes = nodes
	h.queue.RetransmitMult = retransmitMult
	h.seen = map[api.TaskID]bool{}
	h.old = make([]api.TaskID, hintsSeen)
}

// first reports whether task was not seen before.
func (h *hints) first(task api.TaskID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.seen[task] {
		return false
	}
	delete(h.seen, h.old[0])
	h.old = append(h.old[1:], task)
	h.seen[task] = true
	return true
}

func encodeHint(task api.TaskID) []byte { return append([]byte{hintKind}, task...) }

// NotifyMsg implements memberlist.Delegate. It ignores messages of newer versions.
func (h *hints) NotifyMsg(msg []byte) {
	if len(msg) != 1+api.IDLength || msg[0] != hintKind {
		return
	}
	if task := api.TaskID(msg[1:]); h.first(task) {
		h.queue.QueueBroadcast(broadcast(encodeHint(task)))
		h.deliver(h.out, task)
	}
}

func (h *hints) deliver(to chan<- api.TaskID, task api.TaskID) {
	select {
	case to <- task:
	default:
		h.log.Debug("gossip: dropped a hint, its reader is too slow", "task", task)
	}
}

// GetBroadcasts implements memberlist.Delegate.
func (h *hints) GetBroadcasts(overhead, limit int) [][]byte {
	return h.queue.GetBroadcasts(overhead, limit)
}

// LocalState implements memberlist.Delegate.
func (*hints) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (*hints) MergeRemoteState([]byte, bool) {}

// broadcast is a message in the gossip queue.
type broadcast []byte

// Invalidates implements memberlist.Broadcast.
func (broadcast) Invalidates(memberlist.Broadcast) bool { return false }

// Message implements memberlist.Broadcast.
func (b broadcast) Message() []byte { return b }

// Finished implements memberlist.Broadcast.
func (broadcast) Finished() {}

// UniqueBroadcast implements memberlist.UniqueBroadcast: no hint replaces another.
func (broadcast) UniqueBroadcast() {}
