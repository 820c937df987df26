package netdev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Capture sends the frames of the task in a network namespace, until ctx or the task ends. Notices say when it begins,
// and how many frames it has missed.
func Capture(ctx context.Context, netns string, send func(*api.Captured) error) error {
	const longest, buffer = 1<<16 + 1024, 8 << 20 // bytes; a frame can be many segments
	var conn *packet.Conn
	err := Do(netns, func() error {
		dev, err := net.InterfaceByName("eth0")
		if err == nil {
			conn, err = packet.Listen(dev, packet.Raw, unix.ETH_P_ALL, nil)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("capture packets: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if raw, err := conn.SyscallConn(); err == nil { // with the default, a short burst would be missed
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, buffer) })
	}
	frame, checked := make([]byte, longest), time.Now()
	for err = send(&api.Captured{Notice: "capturing"}); err == nil; {
		var n int
		if n, _, err = conn.ReadFrom(frame); err == nil {
			err = send(&api.Captured{At: time.Now(), Frame: frame[:n]})
		}
		if err == nil && time.Since(checked) > time.Second {
			checked = time.Now()
			if stats, _ := conn.Stats(); stats != nil && stats.Drops > 0 {
				err = send(&api.Captured{Notice: fmt.Sprintf("missed %d packets", stats.Drops)})
			}
		}
	}
	if errors.Is(err, unix.ENETDOWN) {
		return send(&api.Captured{Notice: "the task has ended"})
	}
	return err
}
