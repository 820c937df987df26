package thread

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	stream = unix.SOCK_STREAM | unix.SOCK_NONBLOCK | unix.SOCK_CLOEXEC
	// Patience is the time after which a missing packet is an error.
	Patience = 10 * time.Second
)

func sockaddr(a netip.AddrPort) *unix.SockaddrInet4 {
	return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
}

// Listener is the socket of a server.
type Listener int

// Listen opens a listener in the thread's network namespace.
func Listen(at netip.AddrPort) (Listener, error) {
	fd, err := unix.Socket(unix.AF_INET, stream, 0)
	if err == nil {
		err = errors.Join(unix.Bind(fd, sockaddr(at)), unix.Listen(fd, 16))
	}
	if err != nil {
		return 0, fmt.Errorf("listen at %s: %w", at, err)
	}
	return Listener(fd), nil
}

// Close closes the socket.
func (l Listener) Close() error { return unix.Close(int(l)) }

// whenReady repeats a system call that has nothing to do yet. As a rule, its first attempt succeeds.
func whenReady(fd int, event int16, wait time.Duration, call func() (int, error)) (int, error) {
	for {
		if n, err := call(); !errors.Is(err, unix.EAGAIN) {
			return n, err
		}
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: event}}, int(wait.Milliseconds()))
		if err == nil && n == 0 {
			return 0, os.ErrDeadlineExceeded
		}
	}
}

// Connection has both ends of a TCP connection.
type Connection struct{ client, server int }

// Connect opens a connection from the thread's network namespace. The address to must lead to the listener.
func (l Listener) Connect(from netip.Addr, to netip.AddrPort, wait time.Duration) (c Connection, err error) {
	if c.client, err = unix.Socket(unix.AF_INET, stream, 0); err != nil {
		return c, fmt.Errorf("make a socket: %w", err)
	}
	err = errors.Join(unix.SetsockoptInt(c.client, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1),
		unix.Bind(c.client, sockaddr(netip.AddrPortFrom(from, 0))))
	if err == nil {
		err = unix.Connect(c.client, sockaddr(to))
	}
	if err == nil || errors.Is(err, unix.EINPROGRESS) {
		c.server, err = whenReady(int(l), unix.POLLIN, wait, func() (int, error) {
			fd, _, err := unix.Accept4(int(l), unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
			return fd, err
		})
	}
	if err != nil {
		unix.Close(c.client)
		return c, fmt.Errorf("connect from %s to %s: %w", from, to, err)
	}
	return c, nil
}

// Request sends 64 bytes in each direction.
func (c Connection) Request() error {
	return errors.Join(transfer(c.client, c.server), transfer(c.server, c.client))
}

func transfer(from, to int) error {
	var data [64]byte
	n, err := whenReady(from, unix.POLLOUT, Patience, func() (int, error) { return unix.Write(from, data[:]) })
	if err == nil {
		n, err = whenReady(to, unix.POLLIN, Patience, func() (int, error) { return unix.Read(to, data[:]) })
	}
	if err != nil {
		return fmt.Errorf("transfer a message: %w", err)
	}
	if n != len(data) {
		return fmt.Errorf("%d bytes arrived, not %d", n, len(data))
	}
	return nil
}

// Close closes the server first, so that the client's port is free at once.
func (c Connection) Close() error { return errors.Join(unix.Close(c.server), unix.Close(c.client)) }

// UseCongestionControl selects the algorithm of both ends.
func (c Connection) UseCongestionControl(name string) error {
	for _, end := range []int{c.client, c.server} {
		if err := unix.SetsockoptString(end, unix.IPPROTO_TCP, unix.TCP_CONGESTION, name); err != nil {
			return fmt.Errorf("select the congestion control %s: %w", name, err)
		}
	}
	return nil
}

// Upload sends as many bytes as buf has from the client to the server.
func (c Connection) Upload(buf []byte) error { return pour(c.client, c.server, buf) }

// Download sends as many bytes as buf has from the server to the client.
func (c Connection) Download(buf []byte) error { return pour(c.server, c.client, buf) }

func pour(from, to int, buf []byte) error {
	for sent, received := 0, 0; received < len(buf); {
		if sent < len(buf) {
			n, err := unix.Write(from, buf[sent:])
			if err != nil && !errors.Is(err, unix.EAGAIN) {
				return fmt.Errorf("send a stream: %w", err)
			}
			sent += max(0, n)
		}
		n, err := whenReady(to, unix.POLLIN, Patience, func() (int, error) { return unix.Read(to, buf[received:]) })
		if err == nil && n == 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return fmt.Errorf("receive a stream: %w", err)
		}
		received += n
	}
	return nil
}
