package httpproxy

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strings"
)

// rescue must be deferred. It logs a handler's panic, and responds with the status 500. A response that has
// already started is aborted, so that it does not look complete.
func (d *Door) rescue(e *exchange, r *http.Request) {
	cause := recover()
	if cause == nil {
		return
	}
	if cause != http.ErrAbortHandler { //nolint:errorlint // net/http compares it in this way too
		e.failure = fmt.Errorf("the front door panicked: %v; please report this bug, with `orch service logs orch-http`", cause)
		d.cfg.Log.Error("panic in a request", "service", e.service, "host", cut(r.Host), "panic", cause, "stack", string(debug.Stack()))
		if e.status == 0 {
			clear(e.Header())
			if r.ProtoMajor == 1 {
				e.Header().Set("Connection", "close")
			}
			answer(e, r, http.StatusInternalServerError, "The front door failed on this request.")
			return
		}
	}
	if !r.ProtoAtLeast(1, 1) {
		reset(e)
	}
	panic(http.ErrAbortHandler)
}

// reset aborts the client's connection. In HTTP/1.0, an orderly close marks the end of a complete answer.
func reset(e *exchange) {
	client, _, err := e.Hijack()
	if err != nil {
		return
	}
	if secure, ok := client.(*tls.Conn); ok {
		client = secure.NetConn()
	}
	if tcp, ok := client.(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(0) // fails only if the client is gone
	}
	_ = client.Close()
}

// serverLog takes the messages of net/http's server. Most are about clients' mistakes, such as failed handshakes.
type serverLog struct{ log *slog.Logger }

func (l serverLog) Write(line []byte) (int, error) {
	switch text := strings.TrimSpace(string(line)); {
	case strings.HasPrefix(text, "http: panic") || strings.HasPrefix(text, "http2: panic"):
		l.log.Error("panic in the HTTP server", "err", text)
	case strings.HasPrefix(text, "http: Accept error"):
		l.log.Warn("cannot accept connections", "err", text)
	default:
		l.log.Debug(text)
	}
	return len(line), nil
}
