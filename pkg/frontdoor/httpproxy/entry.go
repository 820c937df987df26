package httpproxy

import (
	"bufio"
	"io"
	"net/http"
	"runtime"
	"strings"
)

// enter is the first handler of every request. It removes the headers that are about the client's connection.
func (d *Door) enter(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor > 1 {
			growStack()
		}
		if r.ProtoMajor == 1 && r.ContentLength != 0 && len(r.Header["Expect"]) > 0 {
			if c, ok := r.Context().Value(connKey{}).(*conn); ok {
				c.lingers.Store(true)
			}
		}
		endToEnd(r.Header)
		delete(r.Header, "Host") // HTTP/2 and 3 allow it besides :authority; setRequestHeaders would use it
		d.announce(w, r)
		if r.ProtoMajor == 3 && r.ContentLength < 0 && safe(r.Method) {
			findEmptyBody(r)
		}
		next.ServeHTTP(w, r)
	})
}

// growStack gives a new goroutine the stack that forwarding needs. HTTP/2 and 3 start one for each request. Left
// alone, its stack grows in several steps, and each step copies all frames.
//
//go:noinline
func growStack() {
	var frame [5 << 10]byte
	runtime.KeepAlive(&frame)
}

// findEmptyBody sets the length of a request without a body to 0. HTTP/3 tells that only by the end of the
// stream, and only requests without a body are sent to a second task.
func findEmptyBody(r *http.Request) {
	body := bufio.NewReaderSize(r.Body, 1)
	if _, err := body.Peek(1); err == io.EOF {
		r.ContentLength = 0
		return
	}
	r.Body = struct {
		io.Reader
		io.Closer
	}{body, r.Body}
}

// announce sets the headers of an answer that are about the client's connection.
func (d *Door) announce(w http.ResponseWriter, r *http.Request) {
	if d.cfg.QUIC != nil && r.TLS != nil && r.ProtoMajor < 3 {
		w.Header().Set("Alt-Svc", `h3=":443"; ma=86400`)
	}
	// RFC 9112 6.1: the connection must close after a request with both Content-Length and
	// Transfer-Encoding. net/http hides Content-Length then, so Transfer-Encoding alone closes it.
	smuggling := r.ProtoMajor == 1 && len(r.TransferEncoding) > 0
	if smuggling || d.stopping.Load() && r.ProtoMajor < 3 && r.Header.Get("Upgrade") == "" {
		w.Header().Set("Connection", "close")
	}
}

// route finds the route of a request.
func (d *Door) route(w http.ResponseWriter, r *http.Request) {
	t := d.table.Load()
	if t.thumbprint != "" && t.certified(hostName(r.Host)) && challenge(w, r, t.thumbprint) {
		return
	}
	if len(t.blocked) > 0 && t.blocked.Contains(clientOf(r)) {
		answer(w, r, http.StatusForbidden, "The address "+clientOf(r).String()+" is blocked.")
		return
	}
	if r.Method == http.MethodConnect || r.URL.Opaque != "" {
		answer(w, r, http.StatusBadRequest, "The front door forwards only requests for paths.")
		return
	}
	if strings.ContainsFunc(r.Method, func(c rune) bool { return c <= ' ' }) || strings.IndexByte(r.URL.RawQuery, ' ') >= 0 {
		// HTTP/2 allows it. Tasks would find another method, path or version in the line of HTTP/1.1.
		answer(w, r, http.StatusBadRequest, "The request's method or query has spaces.")
		return
	}
	host, secure := hostName(r.Host), r.Header.Get("X-Forwarded-Proto") == "https"
	found, ambiguous := t.choose(host, r)
	to := t.redirects[host]
	if len(t.hosts[host]) > 0 {
		to = nil // a route of the name itself goes first, but one of a wildcard does not
	}
	e := exchangeOf(r.Context())
	e.lists = t.lists
	switch {
	case r.TLS != nil && !d.covers(r.TLS.ServerName, host):
		answer(w, r, http.StatusMisdirectedRequest, "This connection is not for "+host+".")
	case to != nil:
		redirect(w, r, secure || !to.Plain, to.Host)
	case found == nil:
		answer(w, r, http.StatusNotFound, "No service has a route for "+host+" and this path.")
	case !found.takesConnection(e):
		e.service, e.route = found.Service, found.DoorRoute
		answer(w, r, http.StatusForbidden, "The address "+addrOf(e.peer).String()+" may not connect to this service directly.")
	case ambiguous:
		answer(w, r, http.StatusBadRequest, "Servers read this path in different ways. Remove dots, double slashes and encoded slashes, and check its capitals.")
	case !secure && !found.Plain:
		redirect(w, r, true, host)
	default:
		e.service, e.route = found.Service, found.DoorRoute
		found.handler.ServeHTTP(w, r)
	}
}

func redirect(w http.ResponseWriter, r *http.Request, secure bool, host string) {
	scheme := "http://"
	if secure {
		scheme = "https://"
	}
	http.Redirect(w, r, scheme+host+r.URL.RequestURI(), http.StatusPermanentRedirect)
}

// challenge answers an authority that validates a host name by HTTP-01 (RFC 8555 8.3). Every front door
// can do it, because the answer needs nothing but the account's thumbprint.
func challenge(w http.ResponseWriter, r *http.Request, thumbprint string) bool {
	token, ok := strings.CutPrefix(r.URL.Path, "/.well-known/acme-challenge/")
	if !ok {
		return false
	}
	base64url := token != "" && strings.IndexFunc(token, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '_'
	}) < 0
	if !base64url {
		answer(w, r, http.StatusNotFound, "This is not an ACME challenge token.")
		return true
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = w.Write([]byte(token + "." + thumbprint))
	return true
}
