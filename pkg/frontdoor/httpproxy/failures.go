package httpproxy

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// failureLogInterval limits the messages about a route. The access log has the cause of every failure.
const failureLogInterval = 10 * time.Second

// failures remembers the last failed request of each route.
type failures struct {
	news chan struct{} // has room for one signal: a failure was logged

	mu     sync.Mutex
	routes map[routeName]failure
}

type routeName struct{ service, host, path string }

type failure struct {
	api.DoorFailure
	logged time.Time
	count  int // since then
}

// add records and logs the failure of an exchange.
func (f *failures) add(log *slog.Logger, e *exchange, r *http.Request) {
	if e.route == nil {
		return
	}
	name, now := routeName{e.service, e.route.Host, e.route.Path}, time.Now()
	f.mu.Lock()
	if f.routes == nil {
		f.routes = map[routeName]failure{}
	}
	last := f.routes[name]
	last.DoorFailure = api.DoorFailure{Service: name.service, Host: name.host, Path: name.path, Time: now, Status: e.status, Cause: cut(e.failure.Error())}
	last.count++
	count, due := last.count, now.Sub(last.logged) >= failureLogInterval
	if due {
		last.logged, last.count = now, 0
	}
	f.routes[name] = last
	f.mu.Unlock()
	if due {
		log.Warn("requests failed", "service", name.service, "host", cut(r.Host), "status", e.status, "requests", count, "err", last.Cause)
		select {
		case f.news <- struct{}{}:
		default:
		}
	}
}

// recent returns the failures within api.DoorFailureAge, and forgets the others.
func (f *failures) recent(now time.Time) []api.DoorFailure {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.routes, func(_ routeName, last failure) bool { return now.Sub(last.Time) > api.DoorFailureAge })
	var all []api.DoorFailure
	for _, last := range f.routes {
		if last.Cause != errNoTask.Error() { // managers know that, and when it is over
			all = append(all, last.DoorFailure)
		}
	}
	slices.SortFunc(all, func(a, b api.DoorFailure) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Path, b.Path))
	})
	return all
}

// explain adds the likely reason to the error of a request to a task.
func explain(err error, protocol api.HTTPProtocol) error {
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("%w; the port does not speak TLS: remove `protocol: https` from the route, or change its port", err)
	case protocol == api.ProtocolH2C:
		return fmt.Errorf("%w; check the service's logs, and that the port speaks HTTP/2 without TLS", err)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET):
		return fmt.Errorf("%w; the task closed the connection without an answer: check the service's logs", err)
	}
	return err
}
