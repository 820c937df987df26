package model

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"runtime/debug"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

// exchange is a request and its response on their ways. It is the server's http.ResponseWriter, and the body that the
// client reads.
type exchange struct {
	*transport
	to  *daemon
	key string // for the dice
	// listener ends when the server's socket closes. The local one outlives a membership.
	listener context.Context //nolint:containedctx // the server's life

	// wanted ends when the client gives up, and intact when the connection breaks.
	wanted, intact context.Context //nolint:containedctx // the lives of both ends
	giveUp         context.CancelFunc
	breaks         context.CancelCauseFunc

	header    http.Header
	status    int
	failed    bool // a stream has ended with an error
	unflushed []byte
	broken    error // as in HTTP/2, a write fails only after a flush has
	packets   []packet
	sent      wait.Signal
}

// packet is a part of a response.
type packet struct {
	data    []byte
	last    bool
	arrives time.Time
}

func (t *transport) newExchange(ctx context.Context, to *daemon, key string) *exchange {
	w := to.world
	x := &exchange{transport: t, to: to, key: key, listener: to.ctx, header: http.Header{}}
	if t.caller().Local {
		x.listener = to.process.life
	}
	x.wanted, x.giveUp = context.WithCancel(ctx)
	x.intact, x.breaks = context.WithCancelCause(context.Background())
	w.wires.open = append(w.wires.open, x)
	return x
}

// fail breaks the connection for both ends.
func (x *exchange) fail(why error) {
	x.breaks(why)
	x.giveUp()
	x.to.wires.open = slices.DeleteFunc(x.to.wires.open, func(other *exchange) bool { return other == x })
}

// travel waits until a message has arrived, and reports whether it has.
func (x *exchange) travel(ctx context.Context, d time.Duration) bool {
	w := x.to.world
	return (d <= 0 || w.sleep(ctx, d)) && w.await(ctx, &w.wires.changed, func() bool { return w.reaches(x.from, x.to.machine) })
}

func (x *exchange) delay() time.Duration { return x.to.delay(x.from, x.to.machine, x.key) }

// serve delivers the request, also if the client has given up meanwhile. The server learns that a little later.
func (x *exchange) serve(r *http.Request, caller rpc.Caller) {
	w := x.to.world
	if r.Body != nil {
		defer r.Body.Close() // as in net/http. A client would otherwise wait for good to send what no handler reads
	}
	if !x.travel(x.intact, x.delay()) || x.listener.Err() != nil {
		x.fail(errReset)
		return
	}
	ctx, cancel := context.WithCancel(x.listener)
	defer cancel()
	defer context.AfterFunc(x.wanted, func() {
		defer w.enter()()
		if x.intact.Err() == nil {
			x.travel(x.intact, x.delay())
		}
		x.fail(errReset)
		cancel()
	})()
	defer func() {
		if cause := recover(); cause == http.ErrAbortHandler { //nolint:errorlint // a panic's value is not wrapped
			x.fail(errReset)
		} else if cause != nil {
			w.violate(noPanic, "%s: %v\n%s", r.URL.Path, cause, debug.Stack())
		}
	}()
	ctx = context.WithValue(ctx, http.ServerContextKey, &http.Server{}) // httputil aborts broken streams only for servers
	w.outside(func() { x.to.answer(x, r.WithContext(ctx), caller) })
	if !x.failed {
		w.served(r, caller, x.status)
	}
	if w.isFlaky(x.from, x.to.machine) && w.dice.oneIn(x.key, 8) { // the client may repeat the call
		x.fail(errReset)
	}
	x.send(true)
}

func (x *exchange) send(last bool) {
	if x.status == 0 {
		x.status = http.StatusOK
	}
	if x.listener.Err() == nil {
		x.packets = append(x.packets, packet{x.unflushed, last, time.Now().Add(x.delay())})
		x.sent.Wake()
	}
	x.unflushed = nil
	if last && x.wanted.Err() != nil {
		x.fail(errReset)
	}
}

func (x *exchange) Header() http.Header { return x.header }

func (x *exchange) WriteHeader(status int) { x.status = status }

func (x *exchange) Write(p []byte) (int, error) {
	defer x.to.enter()()
	x.unflushed = append(x.unflushed, p...)
	x.failed = x.failed || bytes.HasPrefix(p, []byte(`{"error":`))
	return len(p), x.broken
}

func (x *exchange) Flush() {
	defer x.to.enter()()
	x.send(false)
	x.broken = context.Cause(x.intact)
}

// SetReadDeadline is for http.ResponseController. No buffer of the model is ever full.
func (x *exchange) SetReadDeadline(time.Time) error  { return nil }
func (x *exchange) SetWriteDeadline(time.Time) error { return nil }

// receive waits until the next packet has arrived.
func (x *exchange) receive() error {
	if x.to.await(x.wanted, &x.sent, func() bool { return len(x.packets) > 0 }) &&
		x.travel(x.wanted, time.Until(x.packets[0].arrives)) && x.wanted.Err() == nil {
		return nil
	}
	if x.intact.Err() != nil {
		return context.Cause(x.intact)
	}
	return x.wanted.Err()
}

func (x *exchange) response(r *http.Request) (*http.Response, error) {
	if err := x.receive(); err != nil {
		return nil, err
	}
	return &http.Response{
		Status: http.StatusText(x.status), StatusCode: x.status, Proto: "HTTP/2.0", ProtoMajor: 2,
		Header: x.header.Clone(), Body: x, ContentLength: -1, Request: r,
	}, nil
}

func (x *exchange) Read(p []byte) (int, error) {
	defer x.to.enter()()
	for {
		if err := x.receive(); err != nil {
			return 0, err
		}
		switch first := &x.packets[0]; {
		case len(first.data) > 0:
			n := copy(p, first.data)
			first.data = first.data[n:]
			return n, nil
		case first.last:
			return 0, io.EOF
		}
		x.packets = x.packets[1:]
	}
}

func (x *exchange) Close() error {
	defer x.to.enter()()
	if slices.ContainsFunc(x.packets, func(p packet) bool { return p.last }) {
		x.fail(errReset)
	}
	x.giveUp()
	return nil
}
