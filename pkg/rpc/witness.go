package rpc

import (
	"context"
	"net"
	"net/http"

	"github.com/orch-dev/orch/pkg/api"
)

// Incoming describes a call that has reached a Server.
type Incoming struct {
	// Procedure is the path that the caller has named. It is empty for a connection that was refused before any call.
	Procedure string
	Caller    Caller
	Author    api.Author
	// Host is the address of the connection's peer. It is empty on the local socket.
	Host    string
	Attempt Attempt
}

// Witness learns what becomes of one call. A manager that tries a call again reports each try.
type Witness interface {
	// Received gets the decoded request, before a guard or a handler can change it. Only the node that answers a
	// forwarded call decodes it.
	Received(req any)
	// Opened reports that the handler of a stream is about to run.
	Opened()
	// Ended gets the handler's result, or an error that was sent in its place.
	Ended(err error)
	// Refused reports that the server has turned the caller away, for lack of access or because of a limit.
	Refused(err error)
}

// SetWitness makes the server show each call to the witness that begin returns. Call it before the server serves.
func (s *Server) SetWitness(begin func(Incoming) Witness) { s.witness = &begin }

// begin returns the witness of a new call.
func (s *Server) begin(call Incoming) Witness {
	if s.witness == nil {
		return unwitnessed{}
	}
	return (*s.witness)(call)
}

type witnessKey struct{}

// witnessOf returns the witness of a call. Without one, it returns a witness that does nothing.
func witnessOf(ctx context.Context) Witness {
	if w, witnessed := ctx.Value(witnessKey{}).(Witness); witnessed {
		return w
	}
	return unwitnessed{}
}

// identified returns a request with its caller, its author and its witness.
func (s *Server) identified(r *http.Request, c Caller, by api.Author) *http.Request {
	call := Incoming{Procedure: r.URL.Path, Caller: c, Author: by, Host: hostOf(r.RemoteAddr), Attempt: AttemptIn(r)}
	ctx := api.WithAuthor(WithCaller(r.Context(), c), by)
	return r.WithContext(context.WithValue(ctx, witnessKey{}, s.begin(call)))
}

// refuse answers a request on the API port with an error, before any handler has seen the request.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, c Caller, err error) {
	s.begin(Incoming{Procedure: r.URL.Path, Caller: c, Author: remoteAuthor(r), Host: hostOf(r.RemoteAddr)}).Refused(err)
	WriteError(w, r, err)
}

// refusedConnection reports a connection whose certificate or number the gate does not accept.
func (s *Server) refusedConnection(from net.Addr, c Caller, err error) {
	s.begin(Incoming{Caller: c, Host: hostOf(from.String())}).Refused(err)
}

// hostOf returns the host of HOST:PORT, and "" for the address of a unix socket.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// ended shows a handler's result to the call's witness, and converts the result for the client.
func ended(ctx context.Context, err error) error {
	err = ForCaller(ctx, withCause(ctx, err))
	witnessOf(ctx).Ended(err)
	return toWire(err)
}

// admitStream shows the request of a stream to the call's witness and guard. The handler may run after nil.
func admitStream(ctx context.Context, req any) error {
	witnessOf(ctx).Received(req)
	if err := GuardOf(ctx).Request(ctx, req); err != nil {
		return err
	}
	witnessOf(ctx).Opened()
	return nil
}

type unwitnessed struct{}

func (unwitnessed) Received(any)  {}
func (unwitnessed) Opened()       {}
func (unwitnessed) Ended(error)   {}
func (unwitnessed) Refused(error) {}
