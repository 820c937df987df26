package dataplane

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// resetClient resets a client's connection because its backend is gone, or a rule forbids it. The client accepts
// the sequence number that it has acknowledged last. A lost reset does no harm: the programs
// or the next backend answer the client's next packet with another one.
func (d *Dataplane) resetClient(id flowID, f bpf.OrchFlow) {
	if id.proto == unix.IPPROTO_TCP && f.Flags&bpf.OrchSeenSEEN_ESTABLISHED != 0 && !isOver(f.Flags) {
		d.resets.send(id.dest, id.client, f.Ack)
	}
}

// resetSocket has the raw sockets that send TCP resets, or -1 instead of one. The source of
// a reset is the address that the client used, which may be another node's.
type resetSocket struct{ v4, v6 int }

// openResets opens the sockets in the network namespace of the calling thread.
func openResets() (resetSocket, error) {
	const how = unix.SOCK_RAW | unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	v4, err := unix.Socket(unix.AF_INET, how, unix.IPPROTO_RAW)
	if err != nil {
		return resetSocket{-1, -1}, fmt.Errorf("open a socket for TCP resets: %w", err)
	}
	v6, err := unix.Socket(unix.AF_INET6, how, unix.IPPROTO_RAW)
	if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) {
		return resetSocket{v4, -1}, fmt.Errorf("open a socket for TCP resets by IPv6: %w", err)
	}
	return resetSocket{v4, v6}, nil
}

// close may be called twice. It forgets the descriptors, because other files may reuse the
// numbers.
func (s *resetSocket) close() error {
	var err error
	for _, fd := range []int{s.v4, s.v6} {
		if fd >= 0 {
			err = errors.Join(err, unix.Close(fd))
		}
	}
	*s = resetSocket{-1, -1}
	return err
}

// send sends a reset with a sequence number in network byte order.
func (s resetSocket) send(from, to netip.AddrPort, seq uint32) {
	if to.Addr().Is4() {
		_ = unix.Sendto(s.v4, resetPacket(from, to, seq), 0, &unix.SockaddrInet4{Addr: to.Addr().As4()})
	} else if s.v6 >= 0 {
		_ = unix.Sendto(s.v6, resetPacket(from, to, seq), 0, &unix.SockaddrInet6{Addr: to.Addr().As16()})
	}
}

// resetPacket builds the IP packet. The kernel completes an IPv4 header: length, id and
// checksum.
func resetPacket(from, to netip.AddrPort, seq uint32) []byte {
	const segment, rst = 20, 4
	var p []byte
	if to.Addr().Is4() {
		p = make([]byte, 12, 20+segment)
		p[0], p[8], p[9] = 4<<4|5, 64, unix.IPPROTO_TCP
	} else {
		p = make([]byte, 8, 40+segment)
		p[0], p[5], p[6], p[7] = 6<<4, segment, unix.IPPROTO_TCP, 64
	}
	covered := len(p) // the TCP checksum begins with the addresses
	p = append(p, from.Addr().AsSlice()...)
	p = append(p, to.Addr().AsSlice()...)
	p = binary.BigEndian.AppendUint16(p, from.Port())
	p = binary.BigEndian.AppendUint16(p, to.Port())
	p = binary.NativeEndian.AppendUint32(p, seq)
	p = append(p, 0, 0, 0, 0, segment/4<<4, rst, 0, 0, 0, 0, 0, 0)

	binary.BigEndian.PutUint16(p[len(p)-4:], segmentChecksum(unix.IPPROTO_TCP, segment, p[covered:]))
	return p
}

// segmentChecksum returns the checksum of a TCP or UDP segment of an even length, or 0 if the segment has the right one
// already. covered has the two addresses, and then the segment.
func segmentChecksum(protocol, length int, covered []byte) uint16 {
	sum := uint32(protocol + length)
	for word := range slices.Chunk(covered, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	sum = sum>>16 + sum&0xffff
	return ^uint16(sum>>16 + sum)
}
