package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// MirrorConn connects the API ports of two nodes, for a mirrored volume. So mirrors need no port of their own.
type MirrorConn interface {
	net.Conn
	// Detach ends the TLS session without a word, and returns the socket for another process. Both ends get the same
	// secret key. Neither end may have sent anything that the other has not read.
	Detach() (socket *os.File, key []byte, err error)
}

// MirrorServer answers the nodes that call DialMirror. The connection is closed when ServeMirror returns.
type MirrorServer interface {
	ServeMirror(ctx context.Context, from api.NodeID, conn MirrorConn)
}

// SetMirrorServer must be called before ServePeers.
func (s *Server) SetMirrorServer(mirrors MirrorServer) { s.mirrors = mirrors }

// DialMirror connects to a node's MirrorServer.
func DialMirror(ctx context.Context, sec *Security, to *api.Node) (MirrorConn, error) {
	config, err := sec.client(pki.NodeName(to.ID), protocolMirror)
	if err != nil {
		return nil, err
	}
	conn, err := dial(ctx, to.APIAddr(), config)
	if err != nil {
		return nil, err
	}
	secure := conn.(*tls.Conn)
	return mirrorConn{secure, secure.NetConn()}, nil
}

func (g *gate) serveMirror(ctx context.Context, conn *tls.Conn, socket net.Conn) {
	defer conn.Close()
	if shown := conn.ConnectionState().PeerCertificates; len(shown) > 0 {
		if id, err := pki.IdentityOf(shown[0]); err == nil && id.Role != api.RoleUser {
			g.mirrors.ServeMirror(ctx, id.Node, mirrorConn{conn, socket})
		}
	}
}

type mirrorConn struct {
	*tls.Conn
	socket net.Conn
}

func (c mirrorConn) Detach() (*os.File, []byte, error) {
	defer c.socket.Close()
	state := c.ConnectionState()
	key, err := state.ExportKeyingMaterial("EXPORTER-"+protocolMirror, nil, 32)
	tcp, is := c.socket.(*net.TCPConn)
	if err != nil || !is {
		return nil, nil, errors.Join(errors.New("the connection cannot be passed on"), err)
	}
	file, err := tcp.File()
	return file, key, err
}
