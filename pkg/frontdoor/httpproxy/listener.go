package httpproxy

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// listener counts the open connections, also those that became WebSockets.
type listener struct {
	net.Listener
	door *Door
}

func (l listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = l.Close()
		return nil, net.ErrClosed
	}
	tcp, ok := accepted.(*net.TCPConn)
	if !ok {
		return accepted, err
	}
	l.door.connections.Add(1)
	c := &conn{socket: newSocket(tcp), door: l.door}
	c.out.socket = &c.socket
	if l.door.table.Load().trusts(addrPortOf(tcp.RemoteAddr()).Addr()) {
		return &balancedConn{conn: c}, nil
	}
	return c, nil
}

// finish makes Accept take the connections that the kernel has already established, and then close the
// listener. Closing it at once would reset them.
func (l listener) finish() {
	if tcp, ok := l.Listener.(*net.TCPListener); ok {
		_ = tcp.SetDeadline(time.Now().Add(100 * time.Millisecond))
	} else {
		_ = l.Close()
	}
}

// conn is the connection of a client.
type conn struct {
	socket
	out    gatherer
	door   *Door
	closed sync.Once
	begun  bool // it has been read from
	// lingers: a request has asked to continue (RFC 9110, 10.1.1), and its body may be on its way.
	lingers atomic.Bool
}

func (c *conn) Write(p []byte) (int, error) { return c.out.Write(p) }

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.socket.Read(p)
	if !c.begun {
		c.begun = true
		c.door.noticeStranger(p[:n], c.TCPConn)
	}
	return n, err
}

// lingerTime lets a client that still sends read the answer. A closed socket would reset the connection.
// net/http waits as long by itself, but not after "100 Continue".
const lingerTime = 500 * time.Millisecond

// SetLinger lets reset end a connection at once.
func (c *conn) SetLinger(seconds int) error {
	c.lingers.Store(false)
	return c.TCPConn.SetLinger(seconds)
}

func (c *conn) Close() error {
	if c.lingers.Swap(false) && c.CloseWrite() == nil {
		time.AfterFunc(lingerTime, func() { _ = c.Close() })
		return c.SetDeadline(time.Now()) // ends the reads and writes that wait
	}
	defer c.closed.Do(func() { c.door.connections.Add(-1) })
	return c.TCPConn.Close()
}

// addrPortOf returns the address of an end of a TCP connection. It is invalid for other connections.
func addrPortOf(addr net.Addr) netip.AddrPort {
	tcp, _ := addr.(*net.TCPAddr)
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}
