package swarmapi

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

// keptEvents is the number of past events for the parameter "since", and for slow readers.
const keptEvents = 4096

// eventLog has the latest events of the cluster. The zero value is empty.
type eventLog struct {
	mu      sync.Mutex
	events  []events.Message // never changed in place
	dropped int              // the number of events before these
	added   wait.Signal
}

func (l *eventLog) add(e events.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.events = append(l.events, e); len(l.events) > keptEvents {
		l.events, l.dropped = l.events[1:], l.dropped+1
	}
	l.added.Wake()
}

// from returns the kept events from a position on, the position after them, and a channel that the next event closes.
func (l *eventLog) from(position int) (_ []events.Message, next int, added <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.events[max(0, position-l.dropped):]), l.dropped + len(l.events), l.added.Changed()
}

// Run records the cluster's events until ctx ends. They come from this manager's replica, so a change of leader
// interrupts no reader.
func (s *Server) Run(ctx context.Context) error {
	replica := s.m.Replica
	watch := replica.Watch(max(replica.Index(), replica.Raft.Stats().LastIndex)) // a restart applies old entries again
	for {
		deltas, err := watch.Next(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, store.ErrTooOld): // a snapshot has replaced the state
			watch = replica.Watch(replica.Index())
		case err != nil:
			return err
		}
		for _, d := range deltas {
			for i, c := range d.Changes {
				if c.Service != nil && isOwn(c.Service) {
					continue
				}
				if e := dockerview.ChangeEvent(d.Before[i], c, s.m.Now()); e != nil {
					s.events.add(*e)
				}
			}
		}
	}
}

// Events passes the cluster's events to each, until ctx ends or the time until has come. A zero since means from
// now on, and a zero until for ever.
func (s *Server) Events(ctx context.Context, since, until time.Time, each func(events.Message) error) error {
	var position int
	if since.IsZero() && until.IsZero() { // like Docker, which sends the past if either is given
		_, position, _ = s.events.from(0)
	}
	var end <-chan time.Time
	if !until.IsZero() {
		end = time.After(until.Sub(s.m.Now()))
	}
	for ended := false; ; {
		list, next, added := s.events.from(position)
		for _, e := range list {
			if at := time.Unix(0, e.TimeNano); at.Before(since) || !until.IsZero() && at.After(until) {
				continue
			}
			if err := each(e); err != nil {
				return err
			}
		}
		if position = next; ended {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-end:
			ended = true
		case <-added:
		}
	}
}
