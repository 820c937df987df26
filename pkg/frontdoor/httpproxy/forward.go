package httpproxy

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/httpproxy/http1"
)

// forwarder sends the requests of a route to tasks.
type forwarder struct {
	door  *Door
	route *api.DoorRoute
	pool  *pool
	proxy httputil.ReverseProxy
}

func newForwarder(d *Door, r *api.DoorRoute, p *pool) *forwarder {
	f := &forwarder{door: d, route: r, pool: p}
	f.proxy = httputil.ReverseProxy{
		Rewrite:      f.rewrite,
		Transport:    f,
		ErrorHandler: f.fail,
		BufferPool:   smallBuffers{},
		ErrorLog:     slog.NewLogLogger(d.cfg.Log.Handler(), slog.LevelDebug),
		// Answers of unknown length and server-sent events are flushed at once. This is for slow
		// answers with a Content-Length.
		FlushInterval: 50 * time.Millisecond,
	}
	return f
}

// call is a request on its way to a task.
type call struct {
	w      http.ResponseWriter
	client *http.Request
	target *target // acquired; nil: none yet
	upload upload
	answer answerBody
	proxy  httputil.ReverseProxy // a copy of the forwarder's: see answered

	sticky  api.TaskID // answered the client's last request
	refused []*target  // not worth another attempt at the moment
	waits   time.Time  // since when the request waits for a task; zero: it has not waited yet
}

func (f *forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{w: w, client: r, proxy: f.proxy}
	defer c.use(nil)
	exchangeOf(r.Context()).call = c
	c.proxy.ServeHTTP(w, r)
}

// use replaces the target.
func (c *call) use(t *target) {
	if c.target != nil {
		c.target.release()
	}
	c.target = t
}

func (f *forwarder) rewrite(p *httputil.ProxyRequest) {
	p.Out.Host = p.In.Host
	p.Out.URL.RawQuery = p.In.URL.RawQuery // unchanged: the front door does not read it
	for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		p.Out.Header[name] = p.In.Header[name]
	}
	if f.route.Strip && f.route.Path != "" {
		prefix := strings.TrimSuffix(f.route.Path, "/")
		p.Out.Header["X-Forwarded-Prefix"] = []string{prefix}
		p.Out.URL.RawPath = stripped(p.In.URL.EscapedPath(), prefix)
		p.Out.URL.Path, _ = url.PathUnescape(p.Out.URL.RawPath)
	}
	if strings.Contains(strings.ToLower(p.Out.Header.Get("Upgrade")), "h2c") {
		// The rest of such a connection would bypass all rules.
		p.Out.Header.Del("Upgrade")
		p.Out.Header.Del("Connection")
		p.Out.Header.Del("Http2-Settings")
	}
}

// RoundTrip sends a request to a task. After a failure it retries on another task, if the first task cannot
// have processed the request.
func (f *forwarder) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	e := exchangeOf(ctx)
	c := e.call
	if f.route.Sticky {
		c.sticky = stickyTask(c.client, f.route.Service)
	}
	if r.Body != nil {
		c.upload.Reader, r.Body = r.Body, &c.upload
		if r.ProtoMajor == 1 && r.ContentLength > maxRecord {
			c.upload.records = tlsConnOf(r)
		}
	}
	var refusal error // the last one
	for failures := 0; ; {
		err := f.pool.acquire(ctx, c, f.door.limits.hold)
		if !c.waits.IsZero() {
			e.held = time.Since(c.waits)
		}
		if err != nil {
			if c.target != nil && c.target.draining.Err() != nil { // the request has failed for lack of a successor
				e.tried = ""
			}
			if refusal != nil {
				err = fmt.Errorf("%w: %w", err, refusal)
			}
			return nil, err
		}
		e.tried = c.target.task
		response, sent, err := c.attempt(r, e.start.Add(e.held))
		if err == nil {
			f.answered(e, c, response)
			return response, nil
		}
		err = fmt.Errorf("task %s: %w", c.target.task, err)
		if ctx.Err() != nil || c.upload.begun.Load() {
			return nil, err
		}
		if errors.Is(err, errRefused) {
			if c.waits.IsZero() && c.target.draining.Err() == nil { // a request that waits counts once
				f.door.responses.of(api.Responder{Service: e.service, Task: e.tried}).refused.Add(1)
			}
			c.refused, refusal = append(c.refused, c.target), err
			continue
		}
		// Rare: the task closed a connection that was in use a moment ago, or it crashed.
		failures++
		if failures > 2 || sent && (failures > 1 || r.Body != nil || !safe(r.Method)) {
			return nil, err
		}
	}
}

// answered sets what the client gets besides the task's answer.
func (f *forwarder) answered(e *exchange, c *call, response *http.Response) {
	e.task, e.waited = c.target.task, time.Since(e.start)
	if http1.Arrived(response) {
		c.proxy.FlushInterval = 0 // saves a timer: the answer ends at once
	} else {
		e.gatherer = gathererOf(c.client)
	}
	if response.ContentLength > largeBuffer {
		c.proxy.BufferPool = largeBuffers{}
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		c.answer = answerBody{response.Body, e, &c.upload}
		response.Body = &c.answer
		c.upload.outlast(c.w, c.client)
	}
	if f.route.Sticky && c.target.task != c.sticky {
		stickTo(c.w, c.client, f.route.Service, c.target.task)
	}
	f.door.announce(c.w, c.client) // again: informational answers clear the headers
}

// safe reports whether a task may get the same request twice.
func safe(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

// fail answers a request that no task has answered.
func (f *forwarder) fail(w http.ResponseWriter, r *http.Request, err error) {
	c := exchangeOf(r.Context()).call
	if c.upload.begun.Load() {
		c.upload.outlast(w, c.client)
	}
	switch {
	case r.Context().Err() != nil:
		w.WriteHeader(499) // the client has gone; the status is for the access log
	case errors.As(err, new(*http.MaxBytesError)):
		refuseBody(w, r)
	case c.upload.broken.Load():
		answer(w, r, http.StatusBadRequest, "The request's body is incomplete or malformed.")
	case errors.Is(err, errNoTask) || errors.Is(err, errRefused):
		exchangeOf(r.Context()).failure = err
		w.Header().Set("Retry-After", "5")
		answer(w, r, http.StatusServiceUnavailable, "This service is not available at the moment. Please try again soon.")
	default:
		exchangeOf(r.Context()).failure = explain(err, f.route.Protocol)
		answer(w, r, http.StatusBadGateway, "The service ended the connection without an answer.")
	}
}
