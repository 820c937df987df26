package rpc

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"strconv"

	"connectrpc.com/connect"

	"github.com/orch-dev/orch/pkg/api"
)

// forwardedHeader counts how often managers have forwarded a request, to end loops.
const forwardedHeader = "Orch-Forwarded"

// Hops returns how often managers have forwarded this request.
func Hops(r *http.Request) int {
	n, _ := strconv.Atoi(r.Header.Get(forwardedHeader))
	return n
}

// Forward forwards a unary or streaming request to c's node on behalf of its caller, and the
// answer back. The request has to be [Held]: the proxy would wait forever for the rest of a
// request that was refused early.
func (c *Client) Forward(w http.ResponseWriter, r *http.Request) {
	c.forward(lostWrite, nil).ServeHTTP(w, r)
}

func lostWrite(err error) error {
	return api.Unsettled("lost the connection to the manager before its answer: %v; check whether the change was made", err)
}

// ForwardRead is Forward for a unary request that changes nothing: without an answer, nothing
// was done. It stops waiting for an answer when giveUp ends.
func (c *Client) ForwardRead(giveUp context.Context, w http.ResponseWriter, r *http.Request) {
	c.forwardUntil(giveUp, w, r, func(err error) error {
		return api.NotDone("lost the connection to the manager before its answer: %v", err)
	})
}

// ForwardWrite is Forward for a request that its client can repeat. It stops waiting for the start of an answer
// when giveUp ends.
func (c *Client) ForwardWrite(giveUp context.Context, w http.ResponseWriter, r *http.Request) {
	c.forwardUntil(giveUp, w, r, lostWrite)
}

func (c *Client) forwardUntil(giveUp context.Context, w http.ResponseWriter, r *http.Request, lost func(error) error) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stop := context.AfterFunc(giveUp, cancel)
	defer stop()
	c.forward(func(err error) error {
		if giveUp.Err() != nil {
			err = errors.New("that manager is not the leader any more")
		}
		return lost(err)
	}, func(*http.Response) error {
		if !stop() {
			return giveUp.Err()
		}
		return nil
	}).ServeHTTP(w, r.WithContext(ctx))
}

// forward returns a proxy to c's node. lost returns the error for a missing answer; answered is
// called for each answer.
func (c *Client) forward(lost func(error) error, answered func(*http.Response) error) http.Handler {
	return &httputil.ReverseProxy{
		Transport:      c.http.Transport,
		ModifyResponse: answered,
		ErrorLog:       log.New(io.Discard, "", 0), // the client learns of a broken stream, and reports it
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", "orch"
			p.Out.Header.Set(forwardedHeader, strconv.Itoa(Hops(p.In)+1))
			p.Out.Header.Set(callerHeader, forwardFor(CallerOf(p.In.Context())))
			setProof(p.In.Context(), p.Out.Header)
			setAuthor(p.In.Context(), p.Out.Header)
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if Unreached(err) {
				WriteError(w, r, api.NotDone("cannot reach the manager that should answer: %v", err))
				return
			}
			WriteError(w, r, lost(err))
		},
	}
}

// WriteError answers a request with an error, in the format of its client. A stream has its
// errors in the body, so a header tells [Held.Try] that nothing was done.
func WriteError(w http.ResponseWriter, r *http.Request, err error) {
	err = ForCaller(r.Context(), err)
	witnessOf(r.Context()).Ended(err)
	if e := new(api.Error); IsStream(r) && errors.As(err, &e) && e.NotDone {
		w.Header().Set(undoneHeader, "1")
	}
	_ = connect.NewErrorWriter().Write(w, r, toWire(err))
}
