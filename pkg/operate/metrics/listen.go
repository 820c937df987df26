package metrics

import (
	"net"
	"sync"
)

// bounded is a listener with at most cap(open) open connections. It closes further connections
// at once.
type bounded struct {
	net.Listener
	open chan struct{}
}

func (b *bounded) Accept() (net.Conn, error) {
	for {
		conn, err := b.Listener.Accept()
		if err != nil {
			return nil, err
		}
		select {
		case b.open <- struct{}{}:
			return &visitor{Conn: conn, leave: sync.OnceFunc(func() { <-b.open })}, nil
		default:
			_ = conn.Close()
		}
	}
}

// visitor is a connection that occupies a place in open until it is closed.
type visitor struct {
	net.Conn
	leave func()
}

func (v *visitor) Close() error {
	defer v.leave()
	return v.Conn.Close()
}
