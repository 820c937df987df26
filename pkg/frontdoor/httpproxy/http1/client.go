// Package http1 is a client for one HTTP/1.1 server without TLS. net/http writes its requests and parses
// its responses. The client only keeps the connections, with less work than http.Transport: a short
// request with a short response passes between goroutines once.
package http1

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"
)

// Client is an http.RoundTripper. It adds no Accept-Encoding, and ignores the scheme and host of URLs.
type Client struct {
	Dial            func(context.Context) (net.Conn, error)
	IdleTimeout     time.Duration // when unused connections are closed
	ContinueTimeout time.Duration // how long a request with "Expect: 100-continue" holds its body back

	mu       sync.Mutex
	idle     []*conn // the most recently used one is last
	expiring bool    // expire will run
	keepNone bool    // from CloseIdleConnections until the next request
}

// RoundTrip sends a request. It returns errors of Dial unchanged; after other errors, the server may have
// acted on the request. A safe request without a body is retried once if a reused connection ends before
// the response begins.
func (c *Client) RoundTrip(r *http.Request) (*http.Response, error) {
	size, err := headSize(r)
	if err == nil {
		err = context.Cause(r.Context())
	}
	if err != nil {
		closeBody(r)
		return nil, err
	}
	e := newExchange(r, size)
	if kept := c.take(e); kept != nil {
		response, err := kept.roundTrip(e)
		if !errors.Is(err, errNoResponse) || !repeatable(r) {
			return response, err
		}
		e = newExchange(r, size)
	}
	socket, err := c.Dial(r.Context())
	if err != nil {
		closeBody(r)
		return nil, err
	}
	fresh := newConn(c, socket, e)
	go fresh.receive()
	return fresh.roundTrip(e)
}

// headSize returns about how many bytes precede the body. It fails if HTTP/1.1 cannot carry the request.
func headSize(r *http.Request) (int, error) {
	if r.Method != "" && !httpguts.ValidHeaderFieldName(r.Method) { // both are tokens
		return 0, fmt.Errorf("invalid method %q", r.Method)
	}
	size := len(r.Method) + len(r.Host) + 3*len(r.URL.Path) + len(r.URL.RawQuery)
	for _, fields := range []http.Header{r.Header, r.Trailer} {
		for name, values := range fields {
			if !httpguts.ValidHeaderFieldName(name) {
				return 0, fmt.Errorf("invalid header name %q", name)
			}
			for _, value := range values {
				if !httpguts.ValidHeaderFieldValue(value) {
					return 0, fmt.Errorf("invalid value of the header %s", name) // the value may be secret
				}
				size += len(name) + len(": \r\n") + len(value)
			}
		}
	}
	return size, nil
}

func hasBody(r *http.Request) bool { return r.Body != nil && r.Body != http.NoBody }

func closeBody(r *http.Request) {
	if r.Body != nil {
		_ = r.Body.Close()
	}
}

// repeatable reports whether a server may get the request twice.
func repeatable(r *http.Request) bool {
	return !hasBody(r) && (r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions)
}

// take gives an idle connection to an exchange. It returns nil if there is none.
func (c *Client) take(e *exchange) *conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keepNone = false
	last := len(c.idle) - 1
	if last < 0 || time.Since(c.idle[last].idleSince) >= c.IdleTimeout { // expire may be late
		return nil
	}
	kept := c.idle[last]
	c.idle = slices.Delete(c.idle, last, last+1)
	kept.owner = e
	return kept
}

// keep makes a connection idle. It returns false if the caller must close the connection instead.
func (c *Client) keep(k *conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keepNone || k.aborted != nil {
		return false
	}
	k.owner, k.idleSince = nil, time.Now()
	c.idle = append(c.idle, k)
	if !c.expiring {
		c.expiring = true
		time.AfterFunc(c.IdleTimeout, c.expire)
	}
	return true
}

// claim returns the exchange that expects a response on a connection. If the connection is idle, claim
// returns nil, and no request will get the connection.
func (c *Client) claim(k *conn) *exchange {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.owner == nil {
		c.idle = slices.DeleteFunc(c.idle, func(idle *conn) bool { return idle == k })
	}
	return k.owner
}

// expire closes the connections that have been idle for too long.
func (c *Client) expire() {
	c.mu.Lock()
	old := 0
	for old < len(c.idle) && time.Since(c.idle[old].idleSince) >= c.IdleTimeout {
		old++
	}
	expired := slices.Clone(c.idle[:old])
	c.idle = slices.Delete(c.idle, 0, old)
	if c.expiring = len(c.idle) > 0; c.expiring {
		time.AfterFunc(c.IdleTimeout-time.Since(c.idle[0].idleSince), c.expire)
	}
	c.mu.Unlock()
	closeAll(expired)
}

// CloseIdleConnections closes the idle connections, and those that become idle before the next request.
func (c *Client) CloseIdleConnections() {
	c.mu.Lock()
	idle := c.idle
	c.idle, c.keepNone = nil, true
	c.mu.Unlock()
	closeAll(idle)
}

func closeAll(conns []*conn) {
	for _, k := range conns {
		_ = k.socket.Close()
	}
}
