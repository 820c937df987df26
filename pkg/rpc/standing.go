package rpc

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// A certificate stays valid after its node was removed or its CA was replaced. The functions in this file look up
// both in the cluster's state, at the handshake and at each read and write. So an open connection cannot carry a
// secret that was made after its peer was locked out.

var (
	errDistrusted = errors.New("its certificate is from a CA that the cluster has replaced")
	errRemoved    = errors.New("it was removed from the cluster")
	errExpired    = errors.New("its certificate has expired")
)

// distrusted returns the refusal of a forwarded call. A node may be about to renew its certificate, so it should try again.
func distrusted(role api.Role) error {
	if role == api.RoleUser {
		return api.Errorf(api.CodeDenied, "this user's certificate is from a CA that the cluster has replaced: ask an admin for a new one (`orch user renew`)")
	}
	return api.NotDone("this node's certificate is from a CA that the cluster has replaced")
}

// remote is the authenticated other end of a connection.
type remote struct {
	pki.Identity
	proof    api.Proof
	expires  time.Time
	protocol string
	// visitor is set if a compromised node has connected to the API after its removal. The connection stays open, but
	// each call is refused with the reason. The node learns of its removal that way.
	visitor bool
}

// remoteIn returns the other end of a connection, or nil if it has no verified certificate.
func remoteIn(state *tls.ConnectionState) *remote {
	if len(state.VerifiedChains) == 0 {
		return nil
	}
	leaf := state.PeerCertificates[0]
	id, _ := pki.IdentityOf(leaf) // checkPeer refuses a client without one, and a server has the name that was dialed
	return &remote{Identity: id, proof: proofIn(state), expires: leaf.NotAfter, protocol: state.NegotiatedProtocol}
}

// clientIn is remoteIn for a connection that this node accepts.
func (s *Security) clientIn(state *tls.ConnectionState) *remote {
	peer := remoteIn(state)
	if peer != nil && peer.protocol == protocolAPI {
		peer.visitor = s.state().IsCompromised(peer.Node)
	}
	return peer
}

// state returns the cluster's state, or nil.
func (s *Security) state() *api.Snapshot {
	if s.State == nil {
		return nil
	}
	if snap := s.State(); snap != nil && snap.Cluster != nil {
		return snap
	}
	return nil
}

func (s *Security) distrusts(proof api.Proof) bool {
	snap := s.state()
	return snap != nil && snap.Cluster.Distrust.Refuses(proof)
}

// refusal returns why a peer's connection must end, or nil. peer may be nil.
func (s *Security) refusal(peer *remote) error {
	snap := s.state()
	switch {
	case peer == nil || snap == nil:
		return nil
	case snap.Cluster.Distrust.Refuses(peer.proof):
		return errDistrusted
	case peer.Role == api.RoleUser && s.Now().After(peer.expires):
		return errExpired
	case !snap.IsRemoved(peer.Node):
		return nil
	case isRaft(peer.protocol) && s.InGroup != nil && s.InGroup(peer.Node):
		return nil // the group may need its vote to agree on its removal
	case peer.protocol == protocolAPI && (peer.visitor || !snap.IsCompromised(peer.Node)):
		return nil
	}
	return errRemoved
}

// CloseRefused closes the connections whose peers no longer count. Busy connections close by themselves, so a node
// calls it from time to time for the idle ones.
func (s *Security) CloseRefused() {
	for key := range s.watched.Range {
		_ = key.(*watchedConn).check()
	}
}

// watchedConn is a connection that closes itself when its peer no longer counts.
type watchedConn struct {
	net.Conn
	sec  *Security
	peer *remote // nil until the handshake has ended, and for a peer without a certificate
}

// watch sets the connection's peer. The caller must not read or write meanwhile.
func (c *watchedConn) watch(peer *remote) {
	c.peer = peer
	if peer != nil && c.sec.State != nil {
		c.sec.watched.Store(c, nil)
	}
}

func (c *watchedConn) check() error {
	err := c.sec.refusal(c.peer)
	if err != nil {
		_ = c.Close()
	}
	return err
}

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if refusal := c.check(); refusal != nil {
		return 0, refusal
	}
	return n, err
}

func (c *watchedConn) Write(b []byte) (int, error) {
	if err := c.check(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

func (c *watchedConn) Close() error {
	c.sec.watched.Delete(c)
	return c.Conn.Close()
}
