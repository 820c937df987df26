package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/events"
	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

// event is an event of the engine or of the cluster, as it is sent.
type event struct {
	at   int64 // Unix time in ns
	json json.RawMessage
}

// events merges the engine's events with the cluster's. The stream ends with the engine's, as without orch.
func (s *Server) events(w http.ResponseWriter, r *http.Request) error {
	filters, errFilters := dialect.FiltersOf(r)
	since, until, err := periodOf(r, time.Now())
	if err := cmp.Or(errFilters, err); err != nil {
		return err
	}
	for i, ref := range filters["container"] {
		filters["container"][i] = s.containerOf(r.Context(), ref)
	}
	sources, ctx := errgroup.WithContext(r.Context())
	res, err := s.engine.open(ctx, http.MethodGet, s.engine.versioned(r, "/events"), withoutFilters(r, filters, "label"))
	if err != nil {
		return err
	}
	defer res.Body.Close()
	merged := make(chan event)
	sources.Go(func() error { return s.engineEvents(ctx, res.Body, filters, until, merged) })
	sources.Go(func() error { return s.clusterEvents(ctx, since, until, filters, merged) })
	view := s.view(ctx)
	sources.Go(func() error { s.healthEvents(ctx, view, until, filters, merged); return nil })
	go func() { _ = sources.Wait(); close(merged) }() // an error only ends the stream
	w.Header().Set("Content-Type", res.Header.Get("Content-Type"))
	writeEvents(w, merged, !until.IsZero() && until.Before(time.Now()))
	return nil
}

// writeEvents sends all events of a channel. Events that are all in the past are sorted first.
func writeEvents(w http.ResponseWriter, merged <-chan event, past bool) {
	// Errors mean that the client has gone, which ends the sources.
	flush := func() { _ = http.NewResponseController(w).Flush() }
	write := func(e event) { _, _ = w.Write(append(e.json, '\n')) }
	flush()
	var held []event
	for e := range merged {
		if past {
			held = append(held, e)
		} else {
			write(e)
			flush()
		}
	}
	slices.SortStableFunc(held, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	for _, e := range held {
		write(e)
	}
}

// engineEvents passes on the engine's events, with Swarm's labels. It returns nil only at the end of the period.
func (s *Server) engineEvents(ctx context.Context, stream io.Reader, filters dialect.Filters, until time.Time, out chan<- event) error {
	for decoder := json.NewDecoder(stream); ; {
		var e object
		if err := decoder.Decode(&e); err != nil {
			if err == io.EOF && !until.IsZero() && !time.Now().Before(until) {
				return nil
			}
			return err
		}
		attributes := field[map[string]string](e, "Actor", "Attributes")
		hidden := field[string](e, "scope") == dockerview.NetworkScope // of a Swarm beside orch
		if field[events.Type](e, "Type") == events.ContainerEventType {
			var t *api.Task
			if t, hidden = s.cfg.Engine.TaskOf(attributes); t != nil {
				attributes = taskIn(s.view(ctx), t).labels(attributes)
				setField(e, attributes, "Actor", "Attributes")
			}
		}
		if !hidden && filters.Labels("label", attributes) {
			out <- event{field[int64](e, "timeNano"), encode(e)}
		}
	}
}

// clusterEvents passes on the cluster's events while this node is a manager.
func (s *Server) clusterEvents(ctx context.Context, since, until time.Time, filters dialect.Filters, out chan<- event) error {
	_, _ = s.swarm(ctx) // waits for a manager that is starting
	for {
		now := s.currentRole()
		err := now.events(ctx, since, until, func(e events.Message) error {
			if matchesEvent(filters, &e) {
				out <- event{e.TimeNano, encode(e)}
			}
			return nil
		})
		select {
		case <-now.ended:
			since = time.Now()
		default:
			return err
		}
	}
}

// events calls each until the period or the role ends. A worker has no events.
func (r role) events(ctx context.Context, since, until time.Time, each func(events.Message) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-r.ended:
			cancel()
		case <-ctx.Done():
		}
	}()
	if r.swarm != nil {
		return r.swarm.Events(ctx, since, until, each)
	}
	if until.IsZero() {
		<-ctx.Done()
	} else {
		wait.Sleep(ctx, time.Until(until))
	}
	return ctx.Err()
}

// matchesEvent applies filters to an event of the cluster. As in Docker, a filter for one type of object compares the
// names and IDs of all types.
func matchesEvent(filters dialect.Filters, e *events.Message) bool {
	for _, key := range []string{"config", "container", "daemon", "image", "network", "node", "plugin", "secret", "service", "volume"} {
		if !filters.Begins(key, e.Actor.ID) && !filters.Begins(key, e.Actor.Attributes["name"]) {
			return false
		}
	}
	return filters.Is("type", string(e.Type)) && filters.Is("event", string(e.Action)) && filters.Is("scope", e.Scope) &&
		filters.Labels("label", e.Actor.Attributes)
}

// periodOf returns the period of a request for events. Without a start it begins now; a zero end is never.
func periodOf(r *http.Request, now time.Time) (since, until time.Time, err error) {
	if since, err = parseTimestamp(r.URL.Query().Get("since")); err == nil {
		until, err = parseTimestamp(r.URL.Query().Get("until"))
	}
	if since.IsZero() && (until.IsZero() || until.After(now)) {
		since = now
	} else if since.IsZero() {
		since = time.Unix(0, 0)
	}
	return since, until, err
}

// parseTimestamp reads a Unix time such as 1700000000.25. It returns the zero time for "".
func parseTimestamp(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	nanos, fractionErr := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	if err != nil || fractionErr != nil {
		return time.Time{}, api.Errorf(api.CodeInvalid, "invalid time %q: give the seconds since 1970", text)
	}
	return time.Unix(seconds, int64(nanos)), nil
}
