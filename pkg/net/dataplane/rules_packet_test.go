package dataplane

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

const fin, syn, rst, ack = 1, 2, 4, 16

type modelPacket struct {
	from, to netip.AddrPort
	proto    uint8
	flags    byte
	seq, ack uint32
}

// frame has no checksums. ICMP is an echo request.
func (p modelPacket) frame() []byte {
	l4, proto := make([]byte, 20), p.proto
	binary.BigEndian.PutUint16(l4, p.from.Port())
	binary.BigEndian.PutUint16(l4[2:], p.to.Port())
	binary.BigEndian.PutUint32(l4[4:], p.seq)
	binary.BigEndian.PutUint32(l4[8:], p.ack)
	l4[12], l4[13] = 5<<4, p.flags
	if proto == unix.IPPROTO_ICMP {
		l4[0], l4[1] = 8, 0
	}
	head := []byte{8, 0, 0x45, 0, 0, 40, 0, 1, 0x40, 0, 64, proto, 0, 0}
	if p.from.Addr().Is6() {
		if proto == unix.IPPROTO_ICMP {
			proto, l4[0] = unix.IPPROTO_ICMPV6, 128
		}
		head = []byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, 20, proto, 64}
	}
	return slices.Concat(make([]byte, 12), head, p.from.Addr().AsSlice(), p.to.Addr().AsSlice(), l4)
}
