package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/pki"
)

// Guests are peers without a certificate of the cluster. Their handshake has to end within
// dialTimeout, and their connection after guestTime, which is enough to join. Their number is
// limited: a new connection replaces the oldest.
const (
	guestTime          = 20 * time.Second
	maxGuests          = 256
	maxGuestsPerSource = 32
)

// acceptPause is the pause after a failed accept, for example with too many open files.
const acceptPause = 50 * time.Millisecond

// gate accepts the connections of the API and of Raft on one port, and is the listener of the
// API's. Accepted peers have a valid certificate of the cluster or none.
type gate struct {
	net.Listener
	sec       *Security
	config    *tls.Config
	guestTime time.Duration
	raft      func(net.Conn)
	mirrors   MirrorServer
	log       *slog.Logger
	refused   func(from net.Addr, peer Caller, err error) // for peers that have shown a certificate
	guests    guests
	quota     *quota // connections of members other than managers
	api       chan net.Conn
	closed    chan struct{}
	once      sync.Once
}

func newGate(l net.Listener, sec *Security, raft func(net.Conn), log *slog.Logger) *gate {
	return &gate{
		Listener: l, sec: sec, guestTime: guestTime, config: sec.server(raft != nil), raft: raft, log: log,
		quota: newQuota(maxConnections, 0), refused: func(net.Addr, Caller, error) {},
		api: make(chan net.Conn), closed: make(chan struct{}),
	}
}

// run accepts connections until ctx ends.
func (g *gate) run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = g.Close() })
	defer stop()
	for {
		conn, err := g.Listener.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				_ = conn.Close()
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %s: %w", g.Addr(), err)
		case err != nil:
			g.log.Warn("cannot accept a connection", "err", err)
			wait.Sleep(ctx, acceptPause)
			continue
		}
		go g.admit(ctx, g.guests.enter(conn))
	}
}

// admit does the TLS handshake and passes the connection to the API or to Raft.
func (g *gate) admit(ctx context.Context, guest *guest) {
	socket := &watchedConn{Conn: guest, sec: g.sec}
	conn := tls.Server(socket, g.config)
	handshake, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := conn.HandshakeContext(handshake); err != nil {
		g.log.Debug("refused a connection", "from", conn.RemoteAddr(), "err", err)
		if errors.As(err, new(*tls.CertificateVerificationError)) || len(conn.ConnectionState().PeerCertificates) > 0 {
			g.refused(conn.RemoteAddr(), Caller{}, err) // the certificate proves nothing about the peer
		}
		_ = conn.Close()
		return
	}
	state := conn.ConnectionState()
	if len(state.PeerCertificates) == 0 {
		time.AfterFunc(g.guestTime, func() { _ = conn.Close() })
	} else if err := g.become(guest, state.PeerCertificates[0]); err != nil {
		g.refused(conn.RemoteAddr(), peerOn(conn), err)
		_ = conn.Close()
		return
	}
	socket.watch(g.sec.clientIn(&state))
	switch {
	case state.NegotiatedProtocol == protocolAPI:
		select {
		case g.api <- conn:
		case <-g.closed:
			_ = conn.Close()
		}
	case isRaft(state.NegotiatedProtocol) && g.raft != nil:
		g.raft(conn)
	case state.NegotiatedProtocol == protocolMirror && g.mirrors != nil:
		g.serveMirror(ctx, conn, guest.Conn)
	default:
		_ = conn.Close()
	}
}

// become counts a guest as the member whose certificate it has shown.
func (g *gate) become(guest *guest, shown *x509.Certificate) error {
	id, err := pki.IdentityOf(shown)
	if err != nil { // checkPeer has checked it
		return err
	}
	leave := func() {}
	if id.Role != api.RoleManager {
		if !g.quota.take(id.Node, 1) {
			return fmt.Errorf("%s %s has too many connections, the limit is %d", id.Role, id.Node, maxConnections)
		}
		leave = sync.OnceFunc(func() { g.quota.give(id.Node, 1) })
	}
	if !g.guests.leave(guest) {
		leave()
		return errors.New("it was replaced by a newer one: too many connections without a certificate")
	}
	guest.leave = leave
	return nil
}

func (g *gate) Accept() (net.Conn, error) {
	select {
	case c := <-g.api:
		return c, nil
	case <-g.closed:
		return nil, net.ErrClosed
	}
}

func (g *gate) Close() error {
	g.once.Do(func() { close(g.closed) })
	return g.Listener.Close()
}

// guests are the open connections of guests.
type guests struct {
	mu   sync.Mutex
	open []*guest // the oldest first
}

// guest is a connection that counts as a guest's until it is closed, or known to be a member's.
type guest struct {
	net.Conn
	source netip.Addr
	leave  func() // ends its count, as a guest or as a member
}

func (g *guest) Close() error {
	g.leave()
	return g.Conn.Close()
}

// enter counts a connection, and closes an older one if there are too many. Silent connections
// keep no member out, because members show their certificate within milliseconds.
func (g *guests) enter(conn net.Conn) *guest {
	entered := &guest{Conn: conn, source: sourceOf(conn.RemoteAddr().String())}
	entered.leave = func() { g.leave(entered) }
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := g.surplus(entered.source); i >= 0 {
		_ = g.open[i].Conn.Close() // its own goroutine closes the TLS connection
		g.open = slices.Delete(g.open, i, i+1)
	}
	g.open = append(g.open, entered)
	return entered
}

// surplus returns the position of the connection to close before source opens another one, -1
// if there is room: the oldest of source, or of the source with the most connections.
func (g *guests) surplus(source netip.Addr) int {
	count, most := make(map[netip.Addr]int), 0
	for _, o := range g.open {
		count[o.source]++
		most = max(most, count[o.source])
	}
	switch {
	case count[source] >= maxGuestsPerSource:
		return slices.IndexFunc(g.open, func(o *guest) bool { return o.source == source })
	case len(g.open) >= maxGuests:
		return slices.IndexFunc(g.open, func(o *guest) bool { return count[o.source] == most })
	}
	return -1
}

// leave ends the count of a guest. It reports false for a guest that was closed for a newer one.
func (g *guests) leave(o *guest) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.open, o)
	if i >= 0 {
		g.open = slices.Delete(g.open, i, i+1)
	}
	return i >= 0
}

// sourceOf returns the address in HOST:PORT.
func sourceOf(hostPort string) netip.Addr {
	ap, _ := netip.ParseAddrPort(hostPort)
	return ap.Addr().Unmap()
}
