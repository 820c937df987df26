package blockdev

import (
	"crypto/ed25519"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/tests/need"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// linkedSockets returns both ends of a TCP connection over loopback.
func linkedSockets(t *testing.T) (near, far *net.TCPConn) {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer listener.Close()
	near, err = net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	must(t, err)
	t.Cleanup(func() { near.Close() })
	far, err = listener.AcceptTCP()
	must(t, err)
	t.Cleanup(func() { far.Close() })
	return near, far
}

// cutOff lets a socket drop all packets and send none, like a machine without power.
func cutOff(t *testing.T, socket *net.TCPConn) {
	t.Helper()
	must(t, socket.SetKeepAlive(false))
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	must(t, withDescriptor(socket, func(fd int) error {
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	}))
}

// The kernel's own limit begins anew with a request, so a commit would wait for up to twice the limit.
func TestRequestDoesNotProlongSilence(t *testing.T) {
	need.Quiet(t)
	patience := Patience{Silence: 5 * time.Second, Stall: time.Hour}
	near, far := linkedSockets(t)
	key := make([]byte, ed25519.SeedSize)
	primary, err := newLink(near, key, patience, true)
	must(t, err)
	second, err := newLink(far, key, patience, false)
	must(t, err)
	qemu, relayed := net.Pipe()
	defer qemu.Close()
	ended := make(chan error, 1)
	go func() { ended <- primary.carry(t.Context(), relayed) }()
	_, err = io.ReadFull(second, make([]byte, 1))
	must(t, err)

	select {
	case err := <-ended:
		t.Fatalf("an idle link has ended: %v", err)
	case <-time.After(patience.Silence + probeInterval*5/2):
	}
	cutOff(t, far)
	time.Sleep(patience.Silence / 2)
	_, err = qemu.Write([]byte{0})
	must(t, err)
	if err := <-ended; !errors.Is(err, errSilent) {
		t.Errorf("the link has ended with %q, want %q", err, errSilent)
	}
}
