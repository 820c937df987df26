package webpages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// refresh is the longest pause between two renderings. Load, leaders and gossip change without
	// an event.
	refresh = 2 * time.Second
	// renderRest is the shortest pause between two renderings.
	renderRest = 100 * time.Millisecond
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
	defer s.views.add(who.Name, -1)
	if s.views.add(who.Name, 1) > maxViews {
		_ = out.send(message{Error: fmt.Sprintf("your user has %d views open, which is the maximum: close some tabs", maxViews)})
		return
	}
	if err := s.render(r, who, v, out); r.Context().Err() == nil {
		_ = out.send(message{Error: errorText(err)}) // the browser may have left
	}
}

// render sends renderings until an error occurs. It runs in the request's goroutine: net/http catches
// a panic there, which elsewhere would end the manager.
func (s *Server) render(r *http.Request, who Visitor, v view, out *stream) error {
	var output sync.WaitGroup
	defer output.Wait()
	ctx, cancel := context.WithCancelCause(forPages(r.Context()))
	defer cancel(nil)
	var shown message
	for first := true; ; first = false {
		events, changed, err := s.feed.latest(ctx)
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		began := time.Now()
		visit := s.newVisit(ctx, r, who, events)
		next, err := visit.render(v)
		if err == nil {
			err = out.send(next.without(shown))
		}
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		shown = next
		if log := visit.log; log != nil && first {
			output.Go(func() {
				if err := log.follow(ctx, s.Client, out); err != nil {
					cancel(err)
				}
			})
		}
		due := time.After(refresh)
		if visit.incomplete {
			due = time.After(renderRest)
		}
		wait.Sleep(ctx, max(renderRest, min(time.Since(began), 3*renderRest)))
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
		case <-due:
		}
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
