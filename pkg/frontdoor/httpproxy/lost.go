package httpproxy

import (
	"context"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// silence is how long a draining target may leave packets unanswered. Connections to a lost node get
// no reset, and by default the kernel waits for minutes. Other targets have no such limit, because it
// also aborts an upload when the task stops reading for that long.
const silence = 20 * time.Second

// taskConn is a connection to a task.
type taskConn struct {
	socket
	forget func() bool // cancels the callback that watch has registered
}

func (c *taskConn) Close() error {
	c.forget()
	return c.TCPConn.Close()
}

// watch applies the silence limit to a connection once its target drains. Requests to a lost node
// then fail.
func (t *target) watch(conn *net.TCPConn) net.Conn {
	return &taskConn{newSocket(conn), context.AfterFunc(t.draining, func() { limitSilence(conn, t.silence) })}
}

// limitSilence makes a connection time out when the peer is silent for limit. It ignores errors: they
// occur only on a closed connection.
func limitSilence(conn *net.TCPConn, limit time.Duration) {
	probe := max(time.Second, limit/4)
	_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: probe, Interval: probe, Count: 4})
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
		})
	}
}
