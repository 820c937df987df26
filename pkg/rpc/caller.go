package rpc

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// Caller is the caller of a procedure: a node or a user, identified by a certificate, or a
// process at this node's local socket. The zero Caller is anonymous.
type Caller struct {
	pki.Identity
	Local bool
	// By is the manager that forwarded the call, "" for a direct call. By is a manager
	// according to its certificate; the state says whether it still is one.
	By api.NodeID
}

type (
	callerKey struct{} // of a request
	peerKey   struct{} // of a connection
)

// CallerOf returns the caller, given the context of a procedure.
func CallerOf(ctx context.Context) Caller {
	caller, _ := ctx.Value(callerKey{}).(Caller)
	return caller
}

// WithCaller sets the caller for procedures called within this process. It drops the previous caller's guard and witness.
func WithCaller(ctx context.Context, c Caller) context.Context {
	if ctx.Value(witnessKey{}) != nil {
		ctx = context.WithValue(ctx, witnessKey{}, nil)
	}
	ctx = withFirstCaller(ctx, c)
	return context.WithValue(WithGuard(ctx, nil), callerKey{}, c)
}

// Anonymous reports whether the caller has shown no identity.
func (c Caller) Anonymous() bool { return !c.Local && c.Identity == pki.Identity{} }

// May returns an error if the caller may not call a procedure. It does not tell admins from
// viewers, because only the state does.
func (c Caller) May(procedure string) error {
	access := api.Procedures[procedure].Access
	switch {
	case c.Local, access == api.AccessAnyone:
		return nil
	case c.Anonymous():
		return api.Errorf(api.CodeDenied, "the caller is not a member of this cluster")
	case access == api.AccessKnown, access == api.AccessMember && c.Role != api.RoleUser, access.ManagersOnly() && c.Role == api.RoleManager:
		return nil
	case c.Role != api.RoleUser:
	case access == api.AccessAdmin, access == api.AccessViewer:
		return nil
	default:
		return api.Errorf(api.CodeDenied, "users may not call %s", procedure)
	}
	return api.Errorf(api.CodeDenied, "node %s is a %s and may not call %s", c.Node, c.Role, procedure)
}

// callerHeader names the caller of a forwarded request: an identity, forNobody for an anonymous
// caller, or forSelf for a process at the manager's local socket.
const (
	callerHeader = "Orch-Caller"
	forNobody    = "nobody"
	forSelf      = "self"
)

// forwardFor returns the callerHeader for a caller.
func forwardFor(c Caller) string {
	switch {
	case c.Local:
		return forSelf
	case c.Anonymous():
		return forNobody
	}
	return c.String()
}

// withPeer adds the identity and the proof of the peer to the context of a connection that the gate accepted.
func withPeer(ctx context.Context, conn net.Conn) context.Context {
	state := conn.(*tls.Conn).ConnectionState()
	ctx = context.WithValue(ctx, proofKey{}, proofIn(&state))
	return context.WithValue(ctx, peerKey{}, peerOn(conn.(*tls.Conn)))
}

// peerOn returns the peer of a connection after a successful handshake.
func peerOn(conn *tls.Conn) (peer Caller) {
	if shown := conn.ConnectionState().PeerCertificates; len(shown) > 0 {
		peer.Identity, _ = pki.IdentityOf(shown[0]) // checkPeer has checked it
	}
	return peer
}

func peerOf(r *http.Request) Caller {
	peer, _ := r.Context().Value(peerKey{}).(Caller)
	return peer
}

// remoteCaller returns the caller of a request on the API port. It trusts the callerHeader of
// peers with a manager's certificate. Code that looks up the caller in the state must look up
// Caller.By too.
func remoteCaller(r *http.Request) (Caller, error) {
	peer := peerOf(r)
	forwarded := r.Header.Get(callerHeader)
	switch {
	case forwarded == "":
		return peer, nil
	case peer.Role != api.RoleManager:
		return peer, api.Errorf(api.CodeDenied, "only managers may forward calls")
	case forwarded == forSelf:
		return peer, nil
	case forwarded == forNobody:
		return Caller{By: peer.Node}, nil
	}
	id, err := pki.ParseIdentity(forwarded)
	if err != nil || id.Cluster != peer.Cluster {
		return peer, api.Errorf(api.CodeDenied, "forwarded for %q, which is not a member", forwarded)
	}
	if id.Node == peer.Node { // possibly from before a renewal with another role
		return Caller{Identity: id}, nil
	}
	return Caller{Identity: id, By: peer.Node}, nil
}
