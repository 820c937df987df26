package blockdev

import (
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// probeInterval is the time between keep-alive probes. A healthy link that is idle can be silent for this long.
const probeInterval = time.Second

var errSilent = errors.New("the other machine does not answer")

// limitSilence has the kernel end a connection whose other machine does not answer, also while it is idle.
func limitSilence(socket *net.TCPConn, limit time.Duration) error {
	err := withDescriptor(socket, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
	if err != nil {
		return err
	}
	return socket.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: probeInterval, Interval: probeInterval})
}

// isSilent reports whether the kernel retransmits data, and has heard nothing within the limit. The kernel's own limit
// begins anew with that data, however many keep-alive probes got no answer before.
func isSilent(socket *net.TCPConn, limit time.Duration) bool {
	var info *unix.TCPInfo
	err := withDescriptor(socket, func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	if err != nil { // the connection has ended anyway
		return false
	}
	unheard := time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
	return info.Backoff > 0 && unheard > limit+probeInterval
}

func withDescriptor(socket *net.TCPConn, use func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var useErr error
	if err := raw.Control(func(fd uintptr) { useErr = use(int(fd)) }); err != nil {
		return err
	}
	return useErr
}
