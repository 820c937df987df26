package httpproxy

import (
	"bufio"
	"cmp"
	"context"
	"net"
	"net/http"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// exchange is a request with its answer, for the access log and the counters. It is also the request's
// context and the writer of its answer: one allocation for all.
type exchange struct {
	context.Context
	http.ResponseWriter

	peer  string // Request.RemoteAddr before identify
	lists lists  // of the table that has the request's route

	// Whoever forwards the request fills these in.
	service string
	route   *api.DoorRoute
	task    api.TaskID    // has answered
	tried   api.TaskID    // got the last attempt
	held    time.Duration // how long the request has waited for a task. That is no task's fault
	waited  time.Duration // until the task's response began; 0: there was none
	failure error         // why the service gave no answer, or no complete one
	// set has headers for the answer. They replace the task's.
	set      headers
	call     *call     // nil: the request has not reached a forwarder
	gatherer *gatherer // of the client's connection; nil: writes are not gathered

	start  time.Time
	status int // 0: no answer yet
	bytes  int64
}

type exchangeKey struct{}

// exchangeOf returns the record of the request with this context.
func exchangeOf(ctx context.Context) *exchange {
	if e, ok := ctx.Value(exchangeKey{}).(*exchange); ok {
		return e
	}
	return &exchange{}
}

// observe counts and logs all requests. Later handlers can rely on the client's address in Request.RemoteAddr, and on
// true X-Forwarded headers.
func (d *Door) observe(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e := &exchange{Context: r.Context(), ResponseWriter: w, peer: r.RemoteAddr, start: time.Now()}
		d.table.Load().identify(r)
		defer d.finish(e, r) // also after a panic: http.ErrAbortHandler ends broken answers
		defer d.rescue(e, r)
		next.ServeHTTP(e, r.WithContext(e))
	})
}

func (d *Door) finish(e *exchange, r *http.Request) {
	took := time.Since(e.start)
	if e.status == 0 {
		e.status = http.StatusOK // as the server answers for a handler that wrote nothing
	}
	d.stats.count(e.service, e.status, took, e.held > 0)
	if e.service != "" {
		d.responses.count(api.Responder{Service: e.service, Task: e.tried}, e.status, cmp.Or(e.waited, took)-e.held)
	}
	if e.failure != nil {
		d.failures.add(d.cfg.Log, e, r)
	}
	if d.access != nil {
		line := e.line(r, took)
		d.access.add(&line)
	}
}

// Value makes the exchange available to exchangeOf.
func (e *exchange) Value(key any) any {
	if key == (exchangeKey{}) {
		return e
	}
	return e.Context.Value(key)
}

// WriteHeader records the status. Informational answers (1xx) precede the one that counts, but 101 is final.
func (e *exchange) WriteHeader(status int) {
	if e.status == 0 && (status >= 200 || status == http.StatusSwitchingProtocols) {
		e.status = status
		header := e.Header()
		e.set.apply(header)
		if _, known := header["Content-Type"]; !known {
			header["Content-Type"] = nil // otherwise the server guesses, also HTML
		}
	}
	e.ResponseWriter.WriteHeader(status)
}

func (e *exchange) Write(b []byte) (int, error) {
	if e.status == 0 {
		e.WriteHeader(http.StatusOK)
	}
	if e.gatherer != nil {
		e.gatherer.expect(len(b))
		defer e.gatherer.expect(0)
	}
	n, err := e.ResponseWriter.Write(b)
	e.bytes += int64(n)
	return n, err
}

// Flush sends what was written to the client.
func (e *exchange) Flush() {
	if e.status == 0 {
		e.WriteHeader(http.StatusOK)
	}
	_ = http.NewResponseController(e.ResponseWriter).Flush() // the next write fails too
}

// Hijack hands the connection over, for WebSockets.
func (e *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buf, err := http.NewResponseController(e.ResponseWriter).Hijack()
	if err == nil && e.status == 0 {
		e.status = http.StatusSwitchingProtocols // written to the connection itself
	}
	return conn, buf, err
}

// Unwrap is for http.ResponseController.
func (e *exchange) Unwrap() http.ResponseWriter { return e.ResponseWriter }
