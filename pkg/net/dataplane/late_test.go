package dataplane_test

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
)

// A client that has closed its half gets the whole answer, although parts are lost and sent
// again after the backend's end, and new flows already go to other backends.
func testLossesAtTheEnd(t *testing.T, c *cluster) {
	const connections, bytes = 100, 100 << 10
	c.apply(c.backends(1, 2)...)
	var conns []net.Conn
	for range connections {
		conn, err := c.client.dial(c.nodes[0].published())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if answer, err := ask(conn, "echo hello"); err != nil || answer != "hello" {
			t.Fatalf("%q, %v", answer, err)
		}
		conns = append(conns, conn)
	}
	c.apply(append(draining(c.backends(1, 2)), c.backends(3)...)...)
	defer c.client.losesEvery(10)()
	got := make(chan error)
	for _, conn := range conns {
		go func() {
			fmt.Fprintln(conn, "send", bytes)
			conn.(*net.TCPConn).CloseWrite()
			n, err := io.Copy(io.Discard, conn)
			if err == nil && n != bytes {
				err = io.ErrUnexpectedEOF
			}
			got <- err
		}()
	}
	var failed []error
	for range conns {
		if err := <-got; err != nil {
			failed = append(failed, err)
		}
	}
	if len(failed) > 0 {
		t.Errorf("%d answers of %d were cut short, the first: %v; verdicts %v", len(failed), connections, failed[0], nonZero(c.nodes[0]))
	}
	for _, conn := range conns {
		client := conn.LocalAddr().(*net.TCPAddr).AddrPort()
		c.await(func() bool { return !c.remembers(c.nodes[0], client) }, "the flow from %s is remembered as if it were open: %+v", client, c.openFlows(c.nodes[0], client))
	}
}

// losesEvery drops one of so many packets that arrive in a namespace, at random.
func (s *space) losesEvery(packets int32) (restore func()) {
	s.t.Helper()
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Type: ebpf.XDP,
		Instructions: asm.Instructions{
			asm.FnGetPrandomU32.Call(),
			asm.Mov.Reg32(asm.R1, asm.R0),
			asm.Mod.Imm32(asm.R1, packets),
			asm.Mov.Imm(asm.R0, 1), // XDP_DROP
			asm.JEq.Imm(asm.R1, 0, "out"),
			asm.Mov.Imm(asm.R0, 2), // XDP_PASS
			asm.Return().WithSymbol("out"),
		},
		License: "GPL",
	})
	if err != nil {
		s.t.Fatal(err)
	}
	defer program.Close()
	index := s.index(s, "eth0")
	var attached link.Link
	s.must(func() (err error) {
		attached, err = link.AttachXDP(link.XDPOptions{Program: program, Interface: index, Flags: link.XDPDriverMode})
		return err
	})
	return func() { attached.Close() }
}

// Late packets of a closed or unknown connection leave no flow that counts as open.
func testLatePackets(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	n := c.nodes[0]
	ended, err := c.client.dial(n.published())
	if err != nil {
		t.Fatal(err)
	}
	defer ended.Close()
	if answer, err := ask(ended, "echo hello"); err != nil || answer != "hello" {
		t.Fatalf("%q, %v", answer, err)
	}
	ended.(*net.TCPConn).CloseWrite()
	if _, err := io.Copy(io.Discard, ended); err != nil {
		t.Fatal(err)
	}
	unknown := netip.AddrPortFrom(clientAddr, 45950)
	if c.dsr {
		unknown = netip.AddrPortFrom(clientAddr, 45951) // the other port is known already
	}
	late := []netip.AddrPort{ended.LocalAddr().(*net.TCPAddr).AddrPort(), unknown}
	for range 3 {
		for _, from := range late {
			before := n.stats().Verdicts["forwarded-tunnel"].Packets
			c.client.sendTCP(from, n.published(), tcpACK)
			c.await(func() bool { return n.stats().Verdicts["forwarded-tunnel"].Packets > before }, "a late packet did not come by")
		}
		for began := tick(t); tick(t) == began; { // in the same tick it might be the same packet
			time.Sleep(10 * time.Millisecond)
		}
	}
	for _, from := range late {
		c.await(func() bool { return !c.remembers(n, from) }, "after late packets the flow from %s is remembered as if it were open: %+v", from, c.openFlows(n, from))
		if trace := n.trace(from, netip.Addr{}, publishedPort); trace.Remembered {
			t.Errorf("after late packets a connection from %s is traced as if it were open: %+v", from, trace)
		}
	}
}

// A reset with wrong numbers ends nothing. The task's kernel ignores it, and the connection
// stays open with its backend.
func testWrongReset(t *testing.T, c *cluster) {
	for _, i := range []int{1, 2} { // on the ingress node, and on another
		c.apply(c.backends(i)...)
		n, serving := c.nodes[0], c.nodes[i-1]
		conn, err := c.client.dial(n.published())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		client := conn.LocalAddr().(*net.TCPAddr).AddrPort()
		if answer, err := ask(conn, "echo hello"); err != nil || answer != "hello" {
			t.Fatalf("%q, %v", answer, err)
		}
		c.client.sendTCP(client, n.published(), tcpRST)
		for _, n := range []*node{n, serving} {
			c.await(func() bool { return !c.remembers(n, client) }, "%s has not seen the reset", n.name)
		}
		c.apply(append(draining(c.backends(i)), c.backends(3)...)...)
		if answer, err := ask(conn, "echo again"); err != nil || answer != "again" {
			t.Errorf("web%d after a wrong reset: %q, %v; verdicts %v", i, answer, err, nonZero(n))
		}
		for _, n := range []*node{n, serving} {
			if !c.remembers(n, client) {
				t.Errorf("after a wrong reset, %s does not list the connection to web%d as open", n.name, i)
			}
		}
	}
}

// sendTCP sends a packet from an address of the namespace, without a socket of that
// connection.
func (s *space) sendTCP(from, to netip.AddrPort, flags byte) {
	s.t.Helper()
	s.must(func() error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_RAW)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return unix.Sendto(fd, tcpPacket(from, to, flags), 0, &unix.SockaddrInet4{Addr: to.Addr().As4()})
	})
}
