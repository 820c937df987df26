package httpproxy

import (
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"
)

// A virtual IP leaves connections unanswered while its service is between two tasks. So does a full backlog.
func TestAuthDialOutlastsAGap(t *testing.T) {
	t.Parallel()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	socket, err := listener.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	setBacklog := func(n int) {
		_ = socket.Control(func(fd uintptr) {
			if err := syscall.Listen(int(fd), n); err != nil {
				t.Error(err)
			}
		})
	}
	setBacklog(0)
	first, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	defer time.AfterFunc(5500*time.Millisecond, func() { setBacklog(8) }).Stop()

	dialer := authDialer{fixed: netip.MustParseAddr("127.0.0.1")}
	conn, err := dialer.dial(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
