package netdev

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// HeldPorts keeps sockets bound, so that other programs get "address already in use" there. The sockets get no clients, and
// count as no listeners: the kernel refuses a client as if the port were free. The zero value holds nothing. It is not
// safe for concurrent use.
type HeldPorts struct {
	sockets map[api.Listener]int
}

// Set holds these ports, and releases all others. It skips a port that another socket has, and an address that the
// machine cannot use yet. The next call tries these again.
func (h *HeldPorts) Set(ports []api.Listener) (firstErr error) {
	previous := h.sockets
	h.sockets = make(map[api.Listener]int, len(ports))
	for _, port := range ports {
		if fd, isHeld := previous[port]; isHeld {
			h.sockets[port] = fd
			delete(previous, port)
		}
	}
	for _, fd := range previous {
		_ = unix.Close(fd) // it has no data to lose
	}
	for _, port := range ports {
		if _, isHeld := h.sockets[port]; isHeld {
			continue
		}
		switch fd, err := hold(port); {
		case err == nil:
			h.sockets[port] = fd
		case errors.Is(err, unix.EADDRINUSE), errors.Is(err, unix.EADDRNOTAVAIL):
		case firstErr == nil:
			firstErr = fmt.Errorf("hold %s/%s: %w", port.Addr, port.Protocol, err)
		}
	}
	return firstErr
}

func hold(port api.Listener) (fd int, err error) {
	family, addr := socketAddr(port.Addr)
	kind, bind := unix.SOCK_STREAM, bindTCP
	if port.Protocol == api.UDP {
		kind, bind = unix.SOCK_DGRAM, bindUDP
	}
	if fd, err = unix.Socket(family, kind|unix.SOCK_CLOEXEC, 0); err != nil {
		return 0, err
	}
	if err := bind(fd, addr); err != nil {
		return 0, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// bindTCP binds a socket that never listens. SO_REUSEADDR passes the lingering connections of an earlier server. It
// must end afterwards, or a later server with that option could share the port.
func bindTCP(fd int, addr unix.Sockaddr) error {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return err
	}
	if err := unix.Bind(fd, addr); err != nil {
		return err
	}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 0)
}

// bindUDP binds a socket, and connects it to itself. So it matches no client's datagram.
func bindUDP(fd int, addr unix.Sockaddr) error {
	if err := unix.Bind(fd, addr); err != nil {
		return err
	}
	return unix.Connect(fd, addr)
}

func socketAddr(at netip.AddrPort) (family int, _ unix.Sockaddr) {
	if at.Addr().Is4() {
		return unix.AF_INET, &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}
	}
	return unix.AF_INET6, &unix.SockaddrInet6{Addr: at.Addr().As16(), Port: int(at.Port())}
}
