package membership

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	largestDatagram = 1 << 16
	// receiveBuffer is what memberlist asks for. The kernel may grant less.
	receiveBuffer = 2 << 20
	// socketRest follows an error of a socket, such as the lack of a descriptor.
	socketRest = 50 * time.Millisecond
)

// sockets is gossip's UDP and TCP port, as a memberlist.Transport. The library's own transport allocates 64 KiB for each
// datagram, which is most of the garbage of an idle node.
type sockets struct {
	tcp     *net.TCPListener
	udp     *net.UDPConn
	log     *slog.Logger
	packets chan *memberlist.Packet
	streams chan net.Conn
	stop    context.CancelFunc
	running sync.WaitGroup
}

// openSockets listens until Shutdown. With the port 0, it takes one that is free for both protocols.
func openSockets(addr netip.AddrPort, log *slog.Logger) (*sockets, error) {
	const tries = 10
	s := &sockets{log: log, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	err := s.bind(addr)
	for try := 1; err != nil && addr.Port() == 0 && try < tries; try++ {
		err = s.bind(addr)
	}
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.running.Go(func() { s.receive(ctx) })
	s.running.Go(func() { s.accept(ctx) })
	return s, nil
}

func (s *sockets) bind(addr netip.AddrPort) (err error) {
	if s.tcp, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(addr)); err != nil {
		return err
	}
	bound := s.tcp.Addr().(*net.TCPAddr)
	if s.udp, err = net.ListenUDP("udp", &net.UDPAddr{IP: bound.IP, Port: bound.Port}); err != nil {
		return errors.Join(err, s.tcp.Close())
	}
	_ = s.udp.SetReadBuffer(receiveBuffer) // gossip also works with the default
	return nil
}

func (s *sockets) receive(ctx context.Context) {
	buf := make([]byte, largestDatagram)
	for ctx.Err() == nil {
		n, from, err := s.udp.ReadFrom(buf)
		if err != nil {
			s.rest(ctx, err)
		}
		if n == 0 {
			continue
		}
		select {
		case s.packets <- &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: from, Timestamp: time.Now()}:
		case <-ctx.Done():
		}
	}
}

func (s *sockets) accept(ctx context.Context) {
	for ctx.Err() == nil {
		conn, err := s.tcp.Accept()
		if err != nil {
			s.rest(ctx, err)
			continue
		}
		select {
		case s.streams <- conn:
		case <-ctx.Done():
			conn.Close()
		}
	}
}

func (s *sockets) rest(ctx context.Context, err error) {
	if wait.Sleep(ctx, socketRest) {
		s.log.Debug("gossip: a socket has failed", "err", err)
	}
}

func (s *sockets) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	bound := s.tcp.Addr().(*net.TCPAddr)
	return bound.IP.To4(), bound.Port, nil
}

func (s *sockets) WriteTo(datagram []byte, addr string) (time.Time, error) {
	to, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return time.Time{}, err
	}
	_, err = s.udp.WriteTo(datagram, to)
	return time.Now(), err
}

func (s *sockets) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", addr, timeout)
}

func (s *sockets) PacketCh() <-chan *memberlist.Packet { return s.packets }
func (s *sockets) StreamCh() <-chan net.Conn           { return s.streams }

func (s *sockets) Shutdown() error {
	s.stop()
	err := errors.Join(s.tcp.Close(), s.udp.Close())
	s.running.Wait()
	return err
}
