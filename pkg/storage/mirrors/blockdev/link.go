package blockdev

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// link is a connection between the processes of two copies. Their daemons have opened it with the nodes'
// certificates, and have agreed on a key. So a link needs neither a daemon nor a valid certificate later.
type link struct {
	*tls.Conn
	socket *net.TCPConn
	Patience
}

func newLink(conn net.Conn, secret []byte, patience Patience, isPrimary bool) (*link, error) {
	if len(secret) != ed25519.SeedSize {
		return nil, errors.New("the link has no key")
	}
	socket, is := conn.(*net.TCPConn)
	if !is {
		return nil, errors.New("the link is no TCP connection")
	}
	if err := limitSilence(socket, patience.Silence); err != nil {
		return nil, err
	}
	key := ed25519.NewKeyFromSeed(secret)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
		InsecureSkipVerify: true, //nolint:gosec // each end proves that it has the key
		VerifyConnection: func(state tls.ConnectionState) error {
			if !key.Public().(ed25519.PublicKey).Equal(state.PeerCertificates[0].PublicKey) {
				return errors.New("the other end has another key")
			}
			return nil
		},
	}
	if isPrimary {
		return &link{tls.Client(socket, config), socket, patience}, nil
	}
	return &link{tls.Server(socket, config), socket, patience}, nil
}

// Close does not wait for the other end, as TLS would.
func (l *link) Close() error { return l.socket.Close() }

// carry is the primary's end. It passes QEMU's requests and the replies, until the first failure or stall.
func (l *link) carry(ctx context.Context, qemu net.Conn) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	context.AfterFunc(ctx, func() { l.Close() })
	open := &openRequests{}
	open.add(1) // the greeting
	go wait.Poll(ctx, min(l.Stall, l.Silence)/8, func() bool {
		switch {
		case isSilent(l.socket, l.Silence):
			end(errSilent)
		case open.waited() > l.Stall:
			end(fmt.Errorf("no write has finished there for %v", l.Stall))
		}
		return false
	})
	_, err := l.Write([]byte{0}) // QEMU's server gives up on a client that comes late
	if err == nil {
		err = splice(ctx, qemu, l, open.copyRequests, open.copyMessages)
	} else {
		qemu.Close()
	}
	// The end of ctx closes the socket, and a read or write may report that first.
	return linkError(cmp.Or(context.Cause(ctx), err))
}

// serve is the second's end. It passes everything to the daemon at a socket.
func (l *link) serve(ctx context.Context, socket string) {
	defer l.Close()
	if _, err := l.Read(make([]byte, 1)); err != nil {
		return
	}
	if daemon, err := net.Dial("unix", socket); err == nil {
		_ = splice(ctx, l, daemon, copyBytes, copyBytes)
	}
}
