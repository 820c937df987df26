package httpproxy

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/pires/go-proxyproto"
)

// balancedConn is a connection from a trusted proxy. It may begin with a header of the PROXY protocol, version
// 1 or 2, which has the client's address. The library's own connection type lacks methods that net/http uses.
type balancedConn struct {
	*conn
	once   sync.Once // reads the header; not in Accept, where a slow proxy would delay all clients
	client net.Addr
	rest   []byte // read beyond the header
	err    error
}

func (c *balancedConn) readHeader() {
	c.client = c.TCPConn.RemoteAddr()
	_ = c.SetReadDeadline(time.Now().Add(c.door.limits.head)) // if this fails, reading fails too
	in := bufio.NewReaderSize(c.TCPConn, 256)
	header, err := proxyproto.Read(in)
	_ = c.SetReadDeadline(time.Time{})
	_, broken := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, proxyproto.ErrNoProxyProtocol):
	case broken:
		c.err = err
	case err != nil:
		c.door.cfg.Log.Warn("a trusted proxy sent an invalid header of the PROXY protocol", "proxy", c.client, "err", err)
		c.err = io.EOF
	case header.Command.IsProxy(): // otherwise the proxy speaks for itself, as in health checks
		if source, ok := header.SourceAddr.(*net.TCPAddr); ok {
			c.client = source
		}
	}
	c.rest, _ = in.Peek(in.Buffered())
}

// RemoteAddr returns the client's address. net/http calls it before it sets any deadline.
func (c *balancedConn) RemoteAddr() net.Addr {
	c.once.Do(c.readHeader)
	return c.client
}

func (c *balancedConn) Read(p []byte) (int, error) {
	c.once.Do(c.readHeader)
	if c.err != nil {
		return 0, c.err
	}
	if len(c.rest) == 0 {
		return c.socket.Read(p)
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// WriteTo hides the method of the TCP connection, which would skip the bytes in rest.
func (c *balancedConn) WriteTo(w io.Writer) (int64, error) {
	return io.Copy(w, struct{ io.Reader }{c})
}

// noticeStranger logs once that the first bytes from an untrusted address are the PROXY protocol. The
// connection fails, as they are neither HTTP nor TLS.
func (d *Door) noticeStranger(first []byte, from net.Conn) {
	if bytes.HasPrefix(first, proxyproto.SIGV2) || bytes.HasPrefix(first, []byte("PROXY TCP")) {
		d.strangers.report(d.cfg.Log, "refused the PROXY protocol from an address that is not trusted: if it is your load balancer, add it with `orch cluster update --trusted-proxies`",
			"address", addrPortOf(from.RemoteAddr()).Addr())
	}
}
