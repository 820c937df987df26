package rpc

import "context"

// Guard sees the decoded messages of one call, each as a pointer to a type of the procedure's row. It does not see
// uploads, downloads, and the frames that follow the request of a two-way stream.
type Guard interface {
	// Request may refuse or change the request before the handler gets it.
	Request(ctx context.Context, req any) error
	// Response may change a response before the caller gets it.
	Response(res any)
}

type guardKey struct{}

// WithGuard sets the guard of a call.
func WithGuard(ctx context.Context, g Guard) context.Context {
	return context.WithValue(ctx, guardKey{}, g)
}

// GuardOf returns the guard of a call. Without one, it returns a guard that does nothing.
func GuardOf(ctx context.Context) Guard {
	if g, guarded := ctx.Value(guardKey{}).(Guard); guarded {
		return g
	}
	return unguarded{}
}

type unguarded struct{}

func (unguarded) Request(context.Context, any) error { return nil }
func (unguarded) Response(any)                       {}
