package membership_test

import (
	"bytes"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

// simulate runs a test with synctest's clock and a network in memory. So a slow machine delays no probe.
func simulate(t *testing.T, test func(*testing.T, *ring)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(limit) }) // probes must end before the clock stops
		r := newRing(t)
		r.network = new(network)
		test(t, r)
	})
}

// network connects the members of a simulated test. memberlist's MockNetwork would block senders to a dead member.
type network struct {
	lastPort   int
	transports sync.Map      // *transport by address
	delay      time.Duration // of each datagram; set before the first member starts
}

// listen returns the transport of a member. Port 0 selects a free one.
func (n *network) listen(port int) *transport {
	const backlog = 1024
	if port == 0 {
		n.lastPort++
		port = n.lastPort
	}
	t := &transport{
		network: n, addr: &net.UDPAddr{IP: net.IP{127, 0, 0, 1}, Port: port},
		packets: make(chan *memberlist.Packet, backlog), streams: make(chan net.Conn, backlog),
	}
	n.transports.Store(t.addr.String(), t)
	return t
}

// transport implements memberlist.Transport.
type transport struct {
	network *network
	addr    *net.UDPAddr
	packets chan *memberlist.Packet
	streams chan net.Conn
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.addr.IP, t.addr.Port, nil
}

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	if to, listens := t.network.transports.Load(addr); listens {
		packet := &memberlist.Packet{Buf: bytes.Clone(b), From: t.addr, Timestamp: time.Now().Add(t.network.delay)}
		if t.network.delay == 0 {
			to.(*transport).packets <- packet
		} else {
			time.AfterFunc(t.network.delay, func() { to.(*transport).packets <- packet })
		}
	}
	return time.Now(), nil
}

func (t *transport) DialTimeout(addr string, _ time.Duration) (net.Conn, error) {
	to, listens := t.network.transports.Load(addr)
	if !listens {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	to.(*transport).streams <- far
	return near, nil
}

func (t *transport) Shutdown() error {
	t.network.transports.Delete(t.addr.String())
	return nil
}
