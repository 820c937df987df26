package rpc

import (
	"context"
	"errors"
	"net/http"

	"github.com/orch-dev/orch/pkg/api"
)

// ErrorByCaller is an error whose advice depends on the caller. A step on this node's machine helps only its operator.
// The server sends each caller its own error, without the text of errors that wrap this one.
// Within the process, it stands for Operator.
type ErrorByCaller struct {
	Operator error // for the local socket
	User     error // for a user on the API port
	Node     error // for nodes and all other callers, which may pass it on to their users
}

func (e *ErrorByCaller) Error() string { return e.Operator.Error() }
func (e *ErrorByCaller) Unwrap() error { return e.Operator }

// firstCallerKey has the caller who gets the errors in the end. A handler may call other procedures in its own name,
// and return their errors.
type firstCallerKey struct{}

// withFirstCaller sets the first caller, unless there is one.
func withFirstCaller(ctx context.Context, c Caller) context.Context {
	if ctx.Value(firstCallerKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, firstCallerKey{}, c)
}

// ForCaller returns the error that the caller of a procedure gets in place of err.
func ForCaller(ctx context.Context, err error) error {
	choice, depends := errors.AsType[*ErrorByCaller](err)
	caller, _ := ctx.Value(firstCallerKey{}).(Caller)
	switch {
	case !depends, caller.Local:
		return err
	case caller.Role == api.RoleUser:
		return choice.User
	}
	return choice.Node
}

// visitorHeader marks a call on the local socket whose errors go to another machine.
const visitorHeader = "Orch-Visitor"

// NewVisitorClient is NewLocalClient for a server that shows the errors of calls and streams to remote visitors.
// It has the operator's access, but gets ErrorByCaller.Node.
func NewVisitorClient(socket string) *Client {
	c := NewLocalClient(socket)
	c.http.Transport = visitorTransport{c.http.Transport.(*http.Transport)}
	return c
}

type visitorTransport struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t visitorTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(visitorHeader, "1")
	return t.Transport.RoundTrip(r)
}
