package rpc

import (
	"context"
	"net/http"
)

// The functions in this file replace sockets and TLS by a transport of the caller, which then has to authenticate
// both sides. They let tests run a cluster in one process.

// NewClientOver is NewLocalClient for a transport.
func NewClientOver(transport http.RoundTripper) *Client {
	return &Client{http: &http.Client{Transport: transport}, shared: true, persistent: true}
}

// NewPoolOver is NewPool for transports. open gets a node's address, and the name that its certificate must have.
func NewPoolOver(open func(addr, name string) http.RoundTripper) *Pool {
	return newPool(func(t target) *Client {
		return &Client{http: &http.Client{Transport: open(t.addr, t.name)}, shared: true}
	})
}

// Unsent marks an error of a transport that has sent nothing: see Unreached.
func Unsent(err error) error { return &unreached{err} }

// HandlerOver returns the function to which a transport passes requests, each with its sender.
func (s *Server) HandlerOver() func(http.ResponseWriter, *http.Request, Caller) {
	guarded := s.guard(s.mux)
	return func(w http.ResponseWriter, r *http.Request, sender Caller) {
		if sender.Local {
			s.mux.ServeHTTP(w, s.identified(r, sender, authorIn(r.Header)))
			return
		}
		guarded(w, r.WithContext(context.WithValue(r.Context(), peerKey{}, sender)))
	}
}
