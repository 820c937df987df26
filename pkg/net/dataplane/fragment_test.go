package dataplane_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/netdev"
)

// Fragments from a client and from a task may arrive in any order. Only the very first
// datagram between two addresses must arrive in order.
func testFragments(t *testing.T, c *cluster) {
	for i, w := range c.web[:2] { // on the ingress node, and on another
		c.apply(c.backends(i + 1)...)
		for _, way := range []struct {
			from *space
			addr netip.Addr
			to   netip.AddrPort
		}{
			{c.client, clientAddr, c.nodes[0].published()},
			{c.client, outer6(clientAddr), c.nodes[0].published6()},
			{c.caller.space, c.caller.addr, virtual(appPort)},
			{c.caller.space, inner6(c.caller.addr), netip.AddrPortFrom(inner6(virtualIP), appPort)},
		} {
			from := netip.AddrPortFrom(way.addr, 45800)
			way.from.must(func() error {
				u, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(from))
				if err != nil {
					return err
				}
				defer u.Close()
				for id, reverse := range []bool{false, true, true} {
					pieces := fragmented(from, way.to, uint32(1000*i+id+1), make([]byte, 2400))
					if reverse {
						slices.Reverse(pieces)
					}
					for _, piece := range pieces {
						if err := sendWhole(way.to.Addr(), piece); err != nil {
							return err
						}
					}
					buf := make([]byte, 4096)
					u.SetReadDeadline(time.Now().Add(patience))
					n, err := u.Read(buf)
					if err != nil || n != 2400 || !strings.HasPrefix(string(buf), w.name+" ") {
						t.Errorf("%s to %s, reversed %v: %d bytes %.20q, %v; verdicts %v, %v", from, way.to, reverse, n, buf, err, nonZero(c.nodes[0]), nonZero(w.node))
					}
				}
				return nil
			})
		}
	}
}

// Senders of datagrams that may be fragmented can ignore ICMP errors, and network devices do.
// Datagrams that are too long for the tunnel arrive nevertheless.
func testTooLongInPieces(t *testing.T, c *cluster) {
	// A datagram cannot be split if a device has yet to compute its checksum.
	c.client.must(func() error { return netdev.SetTxChecksum("eth0", false) })
	defer c.client.must(func() error { return netdev.SetTxChecksum("eth0", true) })
	for i := range c.web[:2] { // on the ingress node, and on another
		server := c.datagramsTo(i + 1)
		client, err := c.client.datagrams(c.nodes[0].published())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		setOption(t, client, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_OMIT)
		for _, length := range []int{1400, 1423, 1465, 1472, 4000} {
			sent, got := make([]byte, length), make([]byte, 8192)
			io.ReadFull(noise(int64(length)), sent)
			if _, err := client.Write(sent); err != nil {
				t.Fatal(err)
			}
			server.SetReadDeadline(time.Now().Add(patience))
			n, from, err := server.ReadFromUDPAddrPort(got)
			if err != nil || !bytes.Equal(got[:n], sent) || from.Addr().Unmap() != clientAddr {
				t.Errorf("%d bytes to web%d: %d arrive from %s, as sent: %t: %v; verdicts %v", length, i+1, n, from, bytes.Equal(got[:n], sent), err, nonZero(c.nodes[0]))
			}
		}
	}
}

// datagramsTo makes the published port lead to a socket of a web task.
func (c *cluster) datagramsTo(number int) (server *net.UDPConn) {
	c.t.Helper()
	const port = 81
	c.web[number-1].must(func() (err error) {
		server, err = net.ListenUDP("udp", &net.UDPAddr{Port: port})
		return err
	})
	c.t.Cleanup(func() { server.Close() })
	backends := c.backends(number)
	backends[0].Port = port
	c.apply(backends...)
	return server
}

func setOption(t *testing.T, conn net.Conn, level, option, value int) {
	t.Helper()
	raw, err := conn.(*net.UDPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	controlErr := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, value) })
	if err := errors.Join(err, controlErr); err != nil {
		t.Fatal(err)
	}
}

// QUIC servers give the kernel several datagrams in one buffer. On every path, the same number
// of datagrams arrives.
func testSegmentedDatagrams(t *testing.T, c *cluster) {
	const size, count = 1200, 10
	for i := range c.web[:2] {
		server := c.datagramsTo(i + 1)
		for _, to := range []netip.AddrPort{c.nodes[0].published(), c.nodes[0].published6()} {
			client, err := c.client.datagrams(to)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			for _, conn := range []net.Conn{client, server} {
				setOption(t, conn, unix.IPPROTO_UDP, unix.UDP_SEGMENT, size)
				conn.SetReadDeadline(time.Now().Add(patience))
			}
			buf := make([]byte, size*count)
			if _, err := client.Write(buf); err != nil {
				t.Fatal(err)
			}
			var from netip.AddrPort
			for j := range count {
				var n int
				if n, from, err = server.ReadFromUDPAddrPort(buf); err != nil || n != size {
					t.Fatalf("datagram %d to web%d by %s: %d bytes, %v; verdicts %v", j, i+1, to, n, err, nonZero(c.nodes[0]))
				}
			}
			if _, err := server.WriteToUDPAddrPort(buf, from); err != nil {
				t.Fatal(err)
			}
			for j := range count {
				if n, err := client.Read(buf); err != nil || n != size {
					t.Fatalf("datagram %d from web%d by %s: %d bytes, %v; verdicts %v", j, i+1, to, n, err, nonZero(c.nodes[0]))
				}
			}
		}
	}
}

// fragmented returns a UDP datagram as IP packets with 800 bytes of it each.
func fragmented(from, to netip.AddrPort, id uint32, data []byte) [][]byte {
	const size = 800
	whole := binary.BigEndian.AppendUint16(nil, from.Port())
	whole = binary.BigEndian.AppendUint16(whole, to.Port())
	whole = binary.BigEndian.AppendUint16(whole, uint16(8+len(data)))
	whole = append(append(whole, 0, 0), data...)
	if from.Addr().Is6() { // IPv6 requires the checksum
		pseudo := slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice(), []byte{0, 0, whole[4], whole[5], 0, 0, 0, unix.IPPROTO_UDP})
		binary.BigEndian.PutUint16(whole[6:], checksum(append(pseudo, whole...)))
	}
	var pieces [][]byte
	for at := 0; at < len(whole); at += size {
		part := whole[at:min(at+size, len(whole))]
		more := uint16(0)
		if at+size < len(whole) {
			more = 1
		}
		pieces = append(pieces, append(fragmentHeader(from.Addr(), to.Addr(), id, uint16(at), more, len(part)), part...))
	}
	return pieces
}

// fragmentHeader returns the IP header of a fragment. at is a multiple of 8.
func fragmentHeader(from, to netip.Addr, id uint32, at, more uint16, length int) []byte {
	if from.Is4() {
		h := []byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}
		binary.BigEndian.PutUint16(h[2:], uint16(20+length))
		binary.BigEndian.PutUint16(h[4:], uint16(id))
		binary.BigEndian.PutUint16(h[6:], more<<13|at/8)
		return slices.Concat(h, from.AsSlice(), to.AsSlice()) // the kernel adds the checksum
	}
	h := []byte{0x60, 0, 0, 0, 0, 0, unix.IPPROTO_FRAGMENT, 64}
	binary.BigEndian.PutUint16(h[4:], uint16(8+length))
	h = slices.Concat(h, from.AsSlice(), to.AsSlice(), []byte{unix.IPPROTO_UDP, 0})
	h = binary.BigEndian.AppendUint16(h, at|more)
	return binary.BigEndian.AppendUint32(h, id)
}

func checksum(data []byte) uint16 {
	var sum uint32
	for i := 0; i+1 < len(data); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(data[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// sendWhole sends a packet with its own IP header.
func sendWhole(to netip.Addr, packet []byte) error {
	family, sockaddr := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: to.As16()})
	if to.Is4() {
		family, sockaddr = unix.AF_INET, &unix.SockaddrInet4{Addr: to.As4()}
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW, unix.IPPROTO_RAW)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Sendto(fd, packet, 0, sockaddr)
}
