package http1

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"time"

	"golang.org/x/net/http/httpguts"
)

const (
	// maxHead limits the head of a response, in bytes.
	maxHead = 10 << 20
	// shortHead is the size of a request that fits into an empty socket buffer, so that its write cannot block.
	shortHead = 8 << 10
	// uploadGrace is how long a request may still be written after its response has ended.
	uploadGrace = 50 * time.Millisecond
)

var (
	errNoResponse = errors.New("the connection ended before the response")
	errLongHead   = errors.New("the head of the response is longer than 10 MiB")
)

// conn is a connection with a goroutine that runs receive.
type conn struct {
	client  *Client
	socket  net.Conn
	limit   io.LimitedReader // between socket and reader
	reader  *bufio.Reader
	out     socketWriter // between writer and socket
	writer  *bufio.Writer
	written chan bool // gets one value for each request: whether all of it was written

	// Client.mu guards these fields.
	owner     *exchange // nil: idle
	aborted   error
	idleSince time.Time
}

// exchange is one attempt to send a request.
type exchange struct {
	request *http.Request
	short   bool      // writing the request cannot block
	proceed chan bool // whether to send a body that waits for "100 Continue"; nil: no body waits
	results chan result
}

type result struct {
	response *http.Response
	err      error
}

func newExchange(r *http.Request, headSize int) *exchange {
	e := &exchange{request: r, short: !hasBody(r) && headSize <= shortHead, results: make(chan result, 1)}
	if hasBody(r) && httpguts.HeaderValuesContainsToken(r.Header["Expect"], "100-continue") {
		e.proceed = make(chan bool, 1)
	}
	return e
}

// decide tells a body that waits for "100 Continue" whether it is wanted. The first decision counts.
func (e *exchange) decide(send bool) {
	select {
	case e.proceed <- send:
	default:
	}
}

func newConn(c *Client, socket net.Conn, owner *exchange) *conn {
	k := &conn{client: c, socket: socket, owner: owner, written: make(chan bool, 1)}
	k.limit.R, k.out.socket = socket, socket
	k.reader, k.writer = bufio.NewReader(&k.limit), bufio.NewWriter(&k.out)
	return k
}

// roundTrip sends the request of the connection's owner, and waits for the head of the response.
func (k *conn) roundTrip(e *exchange) (*http.Response, error) {
	if e.short {
		k.send(e)
	} else {
		go k.send(e) // the server may respond before it has read everything
	}
	ctx := e.request.Context()
	select {
	case got := <-e.results:
		return got.response, got.err
	case <-ctx.Done():
		return nil, k.abort(e, context.Cause(ctx))
	}
}

// abort closes the connection unless the exchange has released it. It returns the first cause.
func (k *conn) abort(e *exchange, cause error) error {
	k.client.mu.Lock()
	owns := k.owner == e
	if owns {
		if k.aborted == nil {
			k.aborted = cause
		}
		cause = k.aborted
	}
	k.client.mu.Unlock()
	if owns {
		_ = k.socket.Close()
	}
	return cause
}

// receive reads responses until the connection ends. It also reads while the connection is idle. That
// detects a server that closes it, and stray bytes, which would pass for the next response.
func (k *conn) receive() {
	for more := true; more; {
		k.limit.N = maxHead
		_, err := k.reader.Peek(1)
		e := k.client.claim(k)
		if e == nil {
			_ = k.socket.Close()
			return
		}
		var response *http.Response
		if err != nil {
			err = fmt.Errorf("%w: %w", errNoResponse, err)
		} else {
			response, err = k.readHead(e) //nolint:bodyclose // deliver hands it to the caller
		}
		if err != nil {
			e.decide(false)
			e.results <- result{err: k.abort(e, err)}
			return
		}
		e.decide(!response.Close && !e.request.Close)
		more = k.deliver(e, response)
	}
}

// readHead returns the final response. The request's trace gets the informational ones.
func (k *conn) readHead(e *exchange) (*http.Response, error) {
	for {
		response, err := http.ReadResponse(k.reader, e.request)
		if err != nil {
			if k.limit.N <= 0 {
				return nil, errLongHead
			}
			return nil, fmt.Errorf("read the response: %w", err)
		}
		status := response.StatusCode
		if status/100 != 1 || status == http.StatusSwitchingProtocols {
			k.limit.N = math.MaxInt64
			return response, nil
		}
		if trace := httptrace.ContextClientTrace(e.request.Context()); trace != nil && trace.Got1xxResponse != nil {
			if err := trace.Got1xxResponse(status, textproto.MIMEHeader(response.Header)); err != nil {
				return nil, err
			}
			k.limit.N = maxHead
		}
		if status == http.StatusContinue { // after the trace: an earlier read of the body makes a proxy's server send its own 100
			e.decide(true)
		}
	}
}

// deliver hands a response to the caller. It returns when the body has left the connection, and reports
// whether the connection can have another response.
func (k *conn) deliver(e *exchange, response *http.Response) (kept bool) {
	switch {
	case switchesProtocols(response):
		response.Body = &upgraded{k.socket, k.reader}
	case response.Body == http.NoBody:
		kept = k.release(e, response)
	case response.ContentLength > 0 && response.ContentLength <= int64(k.reader.Buffered()):
		response.Body = takeBuffered(k.reader, int(response.ContentLength))
		kept = k.release(e, response)
	default:
		body := &stream{conn: k, exchange: e, response: response, source: response.Body, ended: make(chan bool, 1)}
		response.Body = body
		e.results <- result{response: response}
		ctx := e.request.Context()
		select {
		case kept = <-body.ended:
			return kept
		case <-ctx.Done():
			body.end(context.Cause(ctx))
			return <-body.ended
		}
	}
	e.results <- result{response: response}
	return kept
}

func switchesProtocols(r *http.Response) bool {
	return r.StatusCode == http.StatusSwitchingProtocols && r.Header.Get("Upgrade") != "" &&
		httpguts.HeaderValuesContainsToken(r.Header["Connection"], "Upgrade")
}

// release keeps or closes the connection after the end of a response.
func (k *conn) release(e *exchange, response *http.Response) (kept bool) {
	reusable := !response.Close && !e.request.Close && response.StatusCode >= 200 && k.reader.Buffered() == 0
	if reusable && k.awaitWritten(e) && k.client.keep(k) {
		return true
	}
	_ = k.socket.Close()
	return false
}

// awaitWritten reports whether the whole request was written.
func (k *conn) awaitWritten(e *exchange) bool {
	if e.short {
		return <-k.written
	}
	select {
	case whole := <-k.written:
		return whole
	case <-time.After(uploadGrace):
		return false
	}
}
