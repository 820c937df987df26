package dataplane_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// reverser sends datagrams from an address, each with its last fragment first.
type reverser struct {
	*cluster
	from *space
	addr netip.Addr
	id   uint32
}

// send returns true if a datagram is answered, and false if the first node counts it as lost.
func (r *reverser) send(port uint16, to netip.AddrPort) (answered bool) {
	r.t.Helper()
	entry, from := r.nodes[0], netip.AddrPortFrom(r.addr, port)
	before := entry.drops("fragment-order")
	r.id++
	var socket *net.UDPConn
	r.from.must(func() (err error) {
		socket, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(from))
		return err
	})
	defer socket.Close()
	r.from.must(func() error {
		for _, piece := range slices.Backward(fragmented(from, to, r.id, make([]byte, 2000))) {
			if err := sendWhole(to.Addr(), piece); err != nil {
				return err
			}
		}
		return nil
	})
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		_ = socket.SetReadDeadline(time.Now().Add(5 * time.Millisecond))
		_, err := socket.Read(make([]byte, 4096))
		counted := entry.drops("fragment-order") - before
		if counted > 1 || (err == nil && counted > 0) {
			r.t.Fatalf("%s to %s: counted %d times, and the answer's error is %v", from, to, counted, err)
		}
		if err == nil || counted == 1 {
			return err == nil
		}
	}
	r.t.Fatalf("%s to %s: neither answered nor counted; verdicts %v", from, to, nonZero(entry))
	return false
}

// introduce sends a datagram in order, so that all nodes on its way have a guess. It returns the task's name.
func (r *reverser) introduce(port uint16, to netip.AddrPort) (name string) {
	r.t.Helper()
	from, answer := netip.AddrPortFrom(r.addr, port), make([]byte, 4096)
	r.id++
	r.from.must(func() error {
		socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(from))
		if err != nil {
			return err
		}
		defer socket.Close()
		for _, piece := range fragmented(from, to, r.id, make([]byte, 2000)) {
			if err := sendWhole(to.Addr(), piece); err != nil {
				return err
			}
		}
		_ = socket.SetReadDeadline(time.Now().Add(patience))
		if _, err := socket.Read(answer); err != nil {
			return err
		}
		_, err = fmt.Sscan(string(answer), &name)
		return err
	})
	return name
}

// A reversed datagram arrives if it has the receiver of the datagram before it. Otherwise it is counted, once.
func testFragmentsOutOfOrder(t *testing.T, c *cluster) {
	entry, other := c.nodes[0], netip.MustParseAddr("172.31.77.56")
	const ownPort, firstPort, sockets = 7777, 45820, 12
	(&task{space: entry.space, name: "node"}).serve(ownPort)
	// The client has sent no fragment to this address yet.
	defer c.hold(entry, other)()
	defer c.hold(entry, outer6(other))()
	ways := []struct {
		*reverser
		to netip.Addr
	}{
		{&reverser{c, c.client, clientAddr, 5000}, other},
		{&reverser{c, c.client, outer6(clientAddr), 5000}, outer6(other)},
		{&reverser{c, c.caller.space, c.caller.addr, 5000}, virtualIP},
	}
	c.apply(c.backends(1, 2, 3)...)
	for _, way := range ways {
		at := netip.AddrPortFrom(way.to, publishedPort)
		if way.to == virtualIP {
			at = virtual(appPort)
		} else if way.send(firstPort, at) {
			t.Errorf("the very first datagram to %s has arrived", at)
		}
		tasks := make(map[uint16]string)
		for port := uint16(firstPort); port < firstPort+sockets; port++ {
			tasks[port] = way.introduce(port, at)
		}
		for port := uint16(firstPort + sockets - 2); port >= firstPort; port-- {
			if answered := way.send(port, at); answered != (tasks[port] == tasks[port+1]) {
				t.Errorf("to %s by %s after a datagram for %s: answered: %t", tasks[port], at, tasks[port+1], answered)
			}
		}
	}

	// One replica gets all datagrams, also of new sockets. A program of the node shares the sender with it.
	c.apply(c.backends(2)...)
	client, published, own := ways[0], netip.AddrPortFrom(entry.addr, publishedPort), netip.AddrPortFrom(entry.addr, ownPort)
	client.introduce(firstPort+20, published)
	for i, step := range []struct {
		to       netip.AddrPort
		answered bool
	}{{published, true}, {published, true}, {own, false}, {own, true}, {published, false}, {published, true}} {
		if answered := client.send(uint16(firstPort+21+i), step.to); answered != step.answered {
			t.Errorf("datagram %d, to %s: answered: %t", i, step.to, answered)
		}
	}

	// The entry of an id that is used again is no better than a guess.
	if err := entry.dp.AgeFragments(); err != nil {
		t.Fatal(err)
	}
	client.id--
	if client.send(firstPort+30, own) {
		t.Error("a datagram with a used id has arrived")
	}
	c.apply(c.backends(1, 2, 3)...)
}
