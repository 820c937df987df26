package httpproxy

import (
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/addrset"
)

// wrap adds a route's middleware around the handler that forwards its requests. A route without
// middleware costs nothing.
func (d *Door) wrap(r *api.DoorRoute, next http.Handler) http.Handler {
	// The middleware that is added last sees a request first.
	if r.Strip && r.Path != "" && r.Rule == nil { // the rules of other proxies bring their own redirects
		next = addSlash(strings.TrimSuffix(r.Path, "/"), next)
	}
	if len(r.RequestHeaders) > 0 {
		next = setRequestHeaders(newHeaders(r.RequestHeaders), next)
	}
	if r.MaxBody > 0 {
		next = limitBody(r.MaxBody, next)
	}
	if r.ForwardAuth != nil {
		next = d.askFirst(r, next)
	}
	if r.Auth != "" {
		next = d.demandPassword(r, next)
	}
	if r.Rule != nil {
		next = applyRule(r.Rule, next)
	}
	if r.Rate != (api.Rate{}) || r.Connections != (api.Rate{}) {
		next = d.limitRates(r, next)
	}
	if len(r.Allow)+len(r.AllowLists) > 0 { // Door.route checks via
		next = allowOnly(sources{addrset.Of(r.Allow), r.AllowLists}, next)
	}
	if r.Compress {
		next = compress(next)
	}
	if len(r.ResponseHeaders) > 0 {
		next = setResponseHeaders(newHeaders(r.ResponseHeaders), next)
	}
	return next
}

// fault is a problem of a route that affects many requests. It is logged only once while it lasts.
type fault struct{ logged atomic.Bool }

func (f *fault) report(log *slog.Logger, what string, args ...any) {
	if !f.logged.Swap(true) {
		log.Warn(what, args...)
	}
}

func (f *fault) gone() {
	if f.logged.Load() {
		f.logged.Store(false)
	}
}

func setRequestHeaders(set headers, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		set.apply(r.Header)
		if host := r.Header.Get("Host"); host != "" { // Go keeps it elsewhere
			r.Host = host
			r.Header.Del("Host")
		}
		next.ServeHTTP(w, r)
	})
}

// setResponseHeaders is for answers of the front door too, such as 401.
func setResponseHeaders(set headers, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		exchangeOf(r.Context()).set = set
		next.ServeHTTP(w, r)
	})
}

// limitBody refuses longer bodies. If the length is not known before, reading fails with an
// http.MaxBytesError: see forwarder.fail.
func limitBody(limit int64, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > limit {
			refuseBody(w, r)
			return
		}
		if r.ContentLength != 0 {
			r.Body = http.MaxBytesReader(w, r.Body, limit)
		}
		next.ServeHTTP(w, r)
	})
}

func refuseBody(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close") // the rest of the body would follow
	}
	answer(w, r, http.StatusRequestEntityTooLarge, "The request is larger than this service allows.")
}
