package httpproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/httpproxy/http1"
)

// target is a port of a task, with the connections to it.
type target struct {
	task      api.TaskID
	addr      netip.AddrPort
	here      bool
	scheme    string
	direct    *http1.Client // for plain HTTP/1.1; nil: transport takes the requests
	transport *http.Transport
	upgrades  *http.Transport // for requests with Upgrade, which HTTP/2 lacks; nil: transport takes them

	open     atomic.Int64 // requests that have not ended
	refused  atomic.Int64 // when it last refused a connection, in Unix nanoseconds
	draining context.Context
	leave    context.CancelFunc // starts the drain by cancelling draining: no new requests
	silence  time.Duration      // the constant silence; tests change it

	evidence evidence
	erring   atomic.Bool // its last request has failed, or got a 4xx status
	// The pool sets these after each round: see loadbalancer.Verdict.
	share   atomic.Int64 // 0: it is avoided
	doubted atomic.Bool  // it gets one more request, however busy it is
	sampled atomic.Bool  // it gets its share, however busy it is
}

const (
	// taskIdleTimeout closes idle connections before tasks do. The shortest timeout in use is 2 s (gunicorn).
	// A request on a connection that the task is closing would fail.
	taskIdleTimeout = time.Second
	dialTimeout     = 3 * time.Second
	// continueTimeout is how long a task may take to answer "Expect: 100-continue". Then it gets the body.
	continueTimeout = time.Second
	// handshakeTimeout limits the TLS handshake with a task.
	handshakeTimeout = 10 * time.Second
)

func newTarget(task api.TaskID, addr netip.AddrPort, here bool, key poolKey) *target {
	t := &target{task: task, addr: addr, here: here, scheme: "http", silence: silence}
	t.draining, t.leave = context.WithCancel(context.Background())
	if key.protocol != api.ProtocolH2C && key.protocol != api.ProtocolHTTPS && !key.proxyProtocol {
		dial := func(ctx context.Context) (net.Conn, error) { return t.dial(ctx, "", "") }
		t.direct = &http1.Client{Dial: dial, IdleTimeout: taskIdleTimeout, ContinueTimeout: continueTimeout}
		return t
	}
	t.transport = &http.Transport{
		DialContext:           t.dial,
		DisableCompression:    true, // forwards what the task sends
		MaxIdleConnsPerHost:   1 << 16,
		IdleConnTimeout:       taskIdleTimeout,
		TLSHandshakeTimeout:   handshakeTimeout,
		ExpectContinueTimeout: continueTimeout,
		Protocols:             new(http.Protocols),
		// With the PROXY protocol, a connection belongs to one client.
		DisableKeepAlives: key.proxyProtocol,
	}
	if key.proxyProtocol {
		t.transport.DialContext = t.dialAsClient
	}
	switch key.protocol {
	case api.ProtocolH2C:
		t.upgrades = &http.Transport{DialContext: t.transport.DialContext, DisableCompression: true, IdleConnTimeout: taskIdleTimeout, DisableKeepAlives: key.proxyProtocol}
		t.transport.Protocols.SetUnencryptedHTTP2(true)
	case api.ProtocolHTTPS:
		t.scheme = "https"
		t.transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true} // the cluster's network is trusted
		fallthrough
	default:
		t.transport.Protocols.SetHTTP1(true)
	}
	return t
}

var (
	// errRefused marks failures to connect to a task.
	errRefused  = errors.New("no connection to the task")
	errDraining = errors.New("the task is stopping")
)

// dial ends when the target is to drain: a new connection could reach a task that stops.
func (t *target) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.draining, func() { cancel(errDraining) })()
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", t.addr.String())
	if err == nil && t.draining.Err() != nil {
		_ = conn.Close()
		err = errDraining
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errRefused, err)
	}
	return t.watch(conn.(*net.TCPConn)), nil
}

// acquire counts a request. It fails if the target drains.
func (t *target) acquire() bool {
	t.open.Add(1)
	if t.draining.Err() == nil {
		return true
	}
	t.release()
	return false
}

// release must be called when an acquired request has ended.
func (t *target) release() {
	if t.open.Add(-1) == 0 && t.draining.Err() != nil {
		t.closeUnused()
	}
}

func (t *target) closeUnused() {
	if t.direct != nil {
		t.direct.CloseIdleConnections()
		return
	}
	t.transport.CloseIdleConnections()
	if t.upgrades != nil {
		t.upgrades.CloseIdleConnections()
	}
}

// roundTrip forwards an acquired request. If sent is false, the task cannot have acted on it.
func (t *target) roundTrip(r *http.Request) (response *http.Response, sent bool, err error) {
	if t.direct != nil {
		response, err = t.direct.RoundTrip(r)
		sent = !errors.Is(err, errRefused)
	} else {
		var wrote atomic.Bool
		response, err = t.send(r, func() { wrote.Store(true) })
		sent = wrote.Load()
	}
	if errors.Is(err, errRefused) && r.Context().Err() == nil {
		t.refused.Store(time.Now().UnixNano())
	}
	response, err = withValidStatus(response, err)
	return response, sent, err
}

// withValidStatus turns a response into an error if its status cannot be passed on. net/http's clients accept such
// a status, but its server panics.
func withValidStatus(response *http.Response, err error) (*http.Response, error) {
	if err == nil && (response.StatusCode < 100 || response.StatusCode > 999) {
		_ = response.Body.Close()
		return nil, fmt.Errorf("the response has the invalid status %d", response.StatusCode)
	}
	return response, err
}

func (t *target) send(r *http.Request, wrote func()) (*http.Response, error) {
	r = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: wrote}))
	url := *r.URL
	url.Scheme, url.Host = t.scheme, t.addr.String()
	if t.scheme == "https" {
		// The transport sends this name in the handshake, and keeps the connections of different names apart.
		url.Host = hostName(r.Host)
	}
	r.URL = &url
	if t.upgrades != nil && r.Header.Get("Upgrade") != "" {
		return t.upgrades.RoundTrip(r)
	}
	return t.transport.RoundTrip(r)
}
