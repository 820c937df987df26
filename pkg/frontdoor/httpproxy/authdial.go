package httpproxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"time"
)

// authDialer connects to an authentication server, also while the node's name server is away.
type authDialer struct {
	fixed netip.Addr             // replaces the server's name; unset: the name is resolved
	last  atomic.Pointer[string] // address and port of the last connection
}

func (d *authDialer) dial(ctx context.Context, network, to string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: 5 * time.Second}
	if _, port, err := net.SplitHostPort(to); err == nil && d.fixed.IsValid() {
		to = net.JoinHostPort(d.fixed.String(), port)
		dialer.Timeout = authTimeout // a virtual IP lets its clients wait for the next task
	}
	conn, err := dialer.DialContext(ctx, network, to)
	if err == nil {
		d.last.Store(new(conn.RemoteAddr().String()))
		return conn, nil
	}
	var lookup *net.DNSError
	if last := d.last.Load(); last != nil && errors.As(err, &lookup) && !lookup.IsNotFound {
		return dialer.DialContext(ctx, network, *last)
	}
	return nil, err
}
