package nameserver

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/detached"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

// A hand-over loses no query, because both processes read the same sockets for a moment:
//
//  1. The new process sends opHandOver, and gets an inventory.
//  2. It sends proceed, and gets the UDP and the TCP socket of each listener.
//  3. It answers at the sockets, and sends proceed again. The old process drains.
//
// The old process goes on as before if the last message does not arrive.

type inventory struct {
	Listeners []place
	Calls     dataplane.CallMemory
}

// place says where a listener is. Version 0.6.0 also hands over a listener with the zero place, which
// syncListeners closes.
type place struct {
	Task      api.TaskID
	Namespace namespace
}

type proceed struct{}

// handOver is the old process's part. It returns nil if the successor answers at all sockets.
func (p *Process) handOver(successor peer) error {
	all := inventory{Calls: p.calls.Export()}
	for at := range p.listeners {
		all.Listeners = append(all.Listeners, at)
	}
	if err := successor.send(all); err != nil {
		return err
	}
	if err := successor.receive(&proceed{}); err != nil {
		return err
	}
	for _, at := range all.Listeners {
		if err := successor.sendSocket(p.listeners[at].Packets.(syscall.Conn)); err != nil {
			return err
		}
		if err := successor.sendSocket(p.listeners[at].Streams.(syscall.Conn)); err != nil {
			return err
		}
	}
	return successor.receive(&proceed{})
}

// takeOver is the new process's part.
func (p *Process) takeOver(old *server) error {
	var all inventory
	if err := old.ask(opHandOver, &all); err != nil {
		return err
	}
	p.calls.Import(all.Calls)
	_ = p.load() // the daemon gets the error with its next response
	if err := old.send(proceed{}); err != nil {
		return err
	}
	for _, at := range all.Listeners {
		packets, err := receiveSocket(old.peer, net.FilePacketConn)
		if err != nil {
			return err
		}
		streams, err := receiveSocket(old.peer, net.FileListener)
		if err != nil {
			return errors.Join(err, packets.Close())
		}
		p.serveAt(at, dns.Sockets{Packets: packets, Streams: streams})
	}
	return old.send(proceed{})
}

func (p peer) sendSocket(socket syscall.Conn) error {
	return withDescriptor(socket, func(fd int) error {
		return p.patiently(func() error { return detached.Send(p.conn, []byte{0}, fd) })
	})
}

// receiveSocket returns the socket of one sendSocket, converted by open.
func receiveSocket[S io.Closer](p peer, open func(*os.File) (S, error)) (socket S, err error) {
	var files []*os.File
	err = p.patiently(func() (err error) {
		_, files, err = detached.Receive(p.conn, []byte{0}, "DNS socket")
		return err
	})
	if err != nil {
		return socket, err
	}
	if files == nil {
		return socket, errors.New("the message has no socket")
	}
	defer files[0].Close()
	return open(files[0])
}

// withDescriptor calls use with a socket's descriptor. Unlike os.File.Fd, it leaves the socket non-blocking.
func withDescriptor(socket syscall.Conn, use func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = use(int(fd)) }); closed != nil {
		return closed
	}
	return err
}
