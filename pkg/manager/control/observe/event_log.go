package observe

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
	"github.com/orch-dev/orch/pkg/manager/history"
)

const (
	// keptEvents is how many past events a manager keeps in memory. Only these include the
	// routine events of tasks.
	keptEvents = 4096
	// recordInterval is how long changes are collected before they are translated to events: that
	// needs a snapshot, which is expensive during many small changes.
	recordInterval = time.Second
)

// eventLog has the latest events, for callers that ask for the past. Each manager has its own, so
// that the next leader knows the past too. The zero value is empty.
type eventLog struct {
	self   api.NodeID
	stored *history.Events // nil: only memory
	log    *slog.Logger

	mu     sync.Mutex
	events []api.ClusterEvent // in order
	index  api.Index          // the events up to here are recorded; 0: none
	kept   time.Time          // events is complete from here on

	pending []arrival // changes after index, not translated yet
}

// arrival has changes with the time at which this manager applied them.
type arrival struct {
	deltas []store.Delta
	at     time.Time
}

// begin drops all events in memory: there is a gap before index.
func (l *eventLog) begin(index api.Index, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events, l.index, l.kept, l.pending = nil, index, now, nil
}

func (l *eventLog) arrive(a arrival) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = append(l.pending, a)
}

// flush translates pending changes to events.
func (l *eventLog) flush(snapshot func() *api.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) == 0 {
		return
	}
	snap := snapshot()
	first := firstAsManager(l.self, snap, l.pending)
	var events []api.ClusterEvent
	for _, a := range l.pending {
		message := eventsOf(snap, slices.DeleteFunc(slices.Clone(a.deltas), func(d store.Delta) bool { return d.Index < first }), a.at)
		message.Index = a.deltas[len(a.deltas)-1].Index
		l.add(message)
		events = append(events, message.Events...)
	}
	l.pending = nil
	if l.stored == nil {
		return
	}
	if err := l.stored.Add(events); err != nil {
		l.log.Warn("events will be missing after a restart", "err", err)
	}
}

// firstAsManager returns the index from which pending changes have happened while this node was a
// manager. A new manager copies the earlier ones, and does not know their times.
func firstAsManager(self api.NodeID, snap *api.Snapshot, pending []arrival) (first api.Index) {
	isManager := func(n *api.Node) bool { return n != nil && n.ID == self && n.Role == api.RoleManager }
	if !isManager(snap.Nodes[self]) {
		return snap.Index + 1
	}
	for _, a := range pending {
		for _, d := range a.deltas {
			for i, c := range d.Changes {
				if isManager(c.Node) && (d.Before[i] == nil || !isManager(d.Before[i].Node)) {
					first = d.Index
				}
			}
		}
	}
	return first
}

// add is for callers that hold mu.
func (l *eventLog) add(message *api.Events) {
	l.events, l.index = append(l.events, message.Events...), message.Index
	if excess := len(l.events) - keptEvents; excess > 0 {
		l.kept = l.events[excess-1].At
		l.events = slices.Clone(l.events[excess:])
	}
}

// since returns the events from a time on. The index is 0 if nothing is recorded yet.
func (l *eventLog) since(then time.Time) *api.Events {
	l.mu.Lock()
	defer l.mu.Unlock()
	message := &api.Events{Index: l.index}
	if l.kept.After(then) {
		message.Kept = l.kept
	}
	for _, e := range l.events {
		if !e.At.Before(then) {
			message.Events = append(message.Events, e)
		}
	}
	return message
}

// addStored completes a result of since with the stored events that memory lacks.
func (l *eventLog) addStored(message *api.Events, then, now time.Time) {
	if l.stored == nil || message.Kept.IsZero() {
		return
	}
	known := make(map[api.ClusterEvent]bool, len(message.Events))
	for _, e := range message.Events {
		known[e] = true
	}
	var earlier []api.ClusterEvent
	memory := message.Kept
	for _, e := range l.stored.Read(now) {
		if e.At.Before(message.Kept) {
			message.Kept = e.At
		}
		if !e.At.Before(then) && !known[e] && !e.At.After(memory) {
			earlier = append(earlier, e)
		}
	}
	if !message.Kept.After(then) {
		message.Kept = time.Time{}
	}
	message.Events = append(earlier, message.Events...)
}

// RecordEvents keeps the latest events until ctx ends.
func (s *Server) RecordEvents(ctx context.Context) error {
	begin := func(index api.Index) *store.Watch {
		s.past.begin(index, s.Timestamp())
		return s.Replica.Watch(index)
	}
	// After a restart Raft applies its log again. Those changes are not new.
	for watch := begin(max(s.Replica.Index(), s.Replica.Raft.Stats().LastIndex)); ; {
		err := s.recordFor(ctx, watch)
		s.past.flush(s.Replica.Snapshot)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, store.ErrTooOld): // a snapshot has replaced the state
			watch = begin(s.Replica.Index())
		case err != nil:
			return err
		}
	}
}

// recordFor waits for changes, and collects them with those of the following recordInterval.
func (s *Server) recordFor(ctx context.Context, watch *store.Watch) error {
	for first := true; ; first = false {
		deltas, err := watch.Next(ctx)
		switch {
		case !first && errors.Is(err, context.DeadlineExceeded):
			return nil
		case err != nil:
			return err
		}
		s.past.arrive(arrival{deltas, s.Timestamp()})
		if first {
			limited, cancel := context.WithTimeout(ctx, recordInterval)
			defer cancel()
			ctx = limited
		}
	}
}

func networkEvents(before *api.Network, c *api.Change, emit func(what, why string)) {
	switch n := c.Network; {
	case c.Delete:
		emit(label.EventRemoved, "")
	case before == nil:
		emit(label.EventCreated, "")
	case n.Removing && !before.Removing: // the leader removes the network later, and that event has no author
		emit("removing", "")
	case before.Internal != n.Internal || before.Encrypted != n.Encrypted:
		emit(label.EventUpdated, "")
	}
}

// fileEvents reports changes of a secret or config. Its content never changes.
func fileEvents(before *api.File, c *api.Change, emit func(what, why string)) {
	switch {
	case c.Delete:
		emit(label.EventRemoved, "")
	case before == nil:
		emit(label.EventCreated, "")
	case !maps.Equal(before.Labels, c.File.Labels):
		emit(label.EventUpdated, "")
	}
}
