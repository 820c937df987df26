package ui

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// refresh is the longest pause between two renderings. Load, leaders and gossip change without
	// an event.
	refresh = 2 * time.Second
	// renderRest is the shortest pause between two renderings.
	renderRest = 100 * time.Millisecond
	// keptEvents limits the events that a stream has in memory.
	keptEvents = 20000
)

// follow sends a view, and sends it again when it changes, until the browser leaves. After an error
// the browser asks again.
//
// All calls read the manager's own replica. So the page works during an election and without a
// quorum, and it says when there is no leader.
func (s *Server) follow(w http.ResponseWriter, r *http.Request, who Visitor, v view) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("X-Accel-Buffering", "no") // for proxies in front
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	out := &stream{w: w}
	g, ctx := errgroup.WithContext(rpc.WithRead(r.Context(), api.ReadStale))
	events := &eventFeed{changed: make(chan struct{}, 1)}
	g.Go(func() error { return events.follow(ctx, s.Client) })
	g.Go(func() error {
		var shown message
		var tick <-chan time.Time // nil at first: the first rendering needs the events
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-events.changed:
			case <-tick:
			}
			began := time.Now()
			visit := s.newVisit(ctx, r, who, events.list())
			next, err := visit.render(v)
			if err == nil {
				err = out.send(next.without(shown))
			}
			if err != nil {
				return err
			}
			if visit.log != nil && tick == nil {
				g.Go(func() error { return visit.log.follow(ctx, s.Client, out) })
			}
			shown, tick = next, time.After(refresh)
			if visit.incomplete {
				tick = time.After(renderRest)
			}
			pause(ctx, max(renderRest, min(time.Since(began), 3*renderRest)))
		}
	})
	if err := g.Wait(); err != nil && r.Context().Err() == nil {
		_ = out.send(message{Error: err.Error()}) // the browser may have left
	}
}

// without returns a message without the parts that the browser has.
func (m message) without(shown message) message {
	if m.View == shown.View {
		m.Title, m.View = "", ""
	}
	if m.Header == shown.Header {
		m.Header = ""
	}
	return m
}

// stream writes messages as lines of JSON. It is safe for concurrent use.
type stream struct {
	mu sync.Mutex
	w  http.ResponseWriter
}

func (s *stream) send(m message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	control, encoder := http.NewResponseController(s.w), json.NewEncoder(s.w)
	encoder.SetEscapeHTML(false)
	return errors.Join(control.SetWriteDeadline(time.Now().Add(ioTime)), encoder.Encode(m), control.Flush())
}

// eventFeed collects the cluster's events, and signals every change of the state.
type eventFeed struct {
	changed chan struct{}

	mu     sync.Mutex
	events []api.ClusterEvent // oldest first; only appended to
}

func (f *eventFeed) follow(ctx context.Context, client *rpc.Client) error {
	req := &api.EventsRequest{Since: time.Now().Add(-api.MaxHistory)}
	err := rpc.Stream(ctx, client, api.ProcEvents, req, func(m *api.Events) error {
		f.mu.Lock()
		f.events = append(f.events, m.Events...)
		f.events = f.events[max(0, len(f.events)-keptEvents):]
		f.mu.Unlock()
		select {
		case f.changed <- struct{}{}:
		default:
		}
		return nil
	})
	if err == nil {
		return errors.New("the manager has ended the stream of events")
	}
	return err
}

func (f *eventFeed) list() []api.ClusterEvent {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clip(f.events)
}
