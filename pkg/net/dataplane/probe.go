package dataplane

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// A probe is an overlay packet of the kind OVERLAY_PROBE (overlay.h). The programs of the
// other node send a short answer to its source port. The answer's source is the address of the
// node that the probe names.
const (
	probeKind   = 4
	probePortAt = 5      // in the VNI: see PathProbe
	probeHeader = 8 + 14 // VXLAN and the inner Ethernet header
	probeBytes  = 16     // a cookie, the size, and padding
	outerHeader = 20 + 8 // IPv4 and UDP
	probeFloor  = 128    // bytes; if this size does not arrive, nothing does

	probeTries = 3
	dsrTries   = 6
	probeWait  = 150 * time.Millisecond // for answers, per try
	probeGrid  = 24                     // sizes tried at once
)

// Probe finds the largest overlay packet that reaches a node without fragmentation. to is the node's
// address and VXLAN port. Probe tries mtu first. Sizes are bytes of the outer IP packet.
func Probe(ctx context.Context, from netip.Addr, to netip.AddrPort, mtu int) (api.OverlayProbe, error) {
	return ProbeFar(ctx, from, to, mtu, 0)
}

// ProbeFar is Probe for a node with a known round trip. Each try waits that much longer.
func ProbeFar(ctx context.Context, from netip.Addr, to netip.AddrPort, mtu int, roundTrip time.Duration) (api.OverlayProbe, error) {
	result := api.OverlayProbe{Tried: mtu}
	conn, err := net.DialUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0)),
		net.UDPAddrFromAddrPort(to))
	if err != nil {
		return result, fmt.Errorf("probe %s: %w", to, err)
	}
	defer conn.Close()
	if err := dontFragment(conn); err != nil {
		return result, fmt.Errorf("probe %s: %w", to, err)
	}
	p := &prober{conn: conn, name: to.Addr(), cookie: uint64(time.Now().UnixNano()), roundTrip: roundTrip}
	arrived := p.round(ctx, slices.Compact([]int{mtu, probeFloor}))
	switch {
	case arrived[mtu]:
		result.Largest = mtu
		return result, ctx.Err()
	case !arrived[probeFloor]:
		return result, ctx.Err()
	}
	below, above := probeFloor, mtu // the largest size that arrives, the smallest that does not
	for above-below > 1 && ctx.Err() == nil {
		sizes := between(below, above)
		arrived := p.round(ctx, sizes)
		for _, size := range slices.Backward(sizes) {
			if arrived[size] {
				below = size
				break
			}
			above = size
		}
	}
	result.Largest = below
	return result, ctx.Err()
}

// Answers reports whether the programs of a node answer a small probe. to is the node's address and VXLAN port.
func Answers(ctx context.Context, from netip.Addr, to netip.AddrPort) bool {
	result, _ := Probe(ctx, from, to, probeFloor) // without a route there is no answer
	return result.Largest > 0
}

// ProbeDSR asks a node for an answer that has another node's address, as, for its source. Replies with
// direct server return have such sources. to is the node's address and VXLAN port. ProbeDSR returns the
// source of the answer: as, if the network lets such packets pass; the node's own address, if the node
// does not support these probes; or no address, if no answer arrived.
func ProbeDSR(ctx context.Context, from netip.Addr, to netip.AddrPort, as netip.Addr) (netip.Addr, error) {
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0)))
	if err != nil {
		return netip.Addr{}, fmt.Errorf("probe %s: %w", to, err)
	}
	defer conn.Close()
	p := &prober{conn: conn, name: as, cookie: uint64(time.Now().UnixNano())}
	probe, buf := p.packet(probeFloor), make([]byte, 2048)
	// Send something to the expected source first. Otherwise this node's firewall may drop the answer
	// as unsolicited. The other node answers this packet too, so it has another cookie.
	opener := (&prober{name: as, cookie: p.cookie + 1}).packet(probeFloor)
	for try := 0; try < dsrTries && ctx.Err() == nil; try++ {
		// An error may be an ICMP error about the previous probe.
		_, _ = conn.WriteToUDPAddrPort(opener, netip.AddrPortFrom(as, to.Port()))
		_, _ = conn.WriteToUDPAddrPort(probe, to)
		deadline := time.Now().Add(probeWait)
		if err := conn.SetReadDeadline(deadline); err != nil {
			return netip.Addr{}, fmt.Errorf("probe %s: %w", to, err)
		}
		for time.Now().Before(deadline) {
			n, source, err := conn.ReadFromUDPAddrPort(buf)
			if err == nil && p.answers(buf[:n]) {
				return source.Addr().Unmap(), nil
			}
		}
	}
	return netip.Addr{}, ctx.Err()
}

// between returns up to probeGrid sizes, evenly spread between the limits, ascending.
func between(below, above int) []int {
	n := min(probeGrid, above-below-1)
	sizes := make([]int, n)
	for i := range sizes {
		sizes[i] = below + (above-below)*(i+1)/(n+1)
	}
	return sizes
}

// dontFragment makes a socket send like the overlay: with DF, whatever the path's known
// MTU, and without a checksum.
func dontFragment(conn *net.UDPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var optErr error
	err = raw.Control(func(fd uintptr) {
		if optErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE); optErr == nil {
			optErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_NO_CHECK, 1)
		}
	})
	return cmp.Or(err, optErr)
}

type prober struct {
	conn      *net.UDPConn
	name      netip.Addr // the node whose address the answer should have
	cookie    uint64
	roundTrip time.Duration
}

// round sends a probe of each size, and returns the sizes that were answered.
func (p *prober) round(ctx context.Context, sizes []int) map[int]bool {
	arrived := make(map[int]bool)
	for try := 0; try < probeTries && len(arrived) < len(sizes) && ctx.Err() == nil; try++ {
		for _, size := range sizes {
			if !arrived[size] {
				_, _ = p.conn.Write(p.packet(size)) // the error may be about another probe
			}
		}
		p.collect(arrived, len(sizes))
	}
	return arrived
}

// collect reads answers until want sizes have arrived or the time is up.
func (p *prober) collect(arrived map[int]bool, want int) {
	deadline := time.Now().Add(probeWait + p.roundTrip)
	if err := p.conn.SetReadDeadline(deadline); err != nil {
		return
	}
	buf := make([]byte, 2048)
	for len(arrived) < want && time.Now().Before(deadline) {
		n, err := p.conn.Read(buf) // the error may be about one probe
		if err == nil && p.answers(buf[:n]) {
			arrived[int(binary.BigEndian.Uint32(buf[probeHeader+8:]))] = true
		}
	}
}

// answers reports whether a datagram answers one of the probes.
func (p *prober) answers(datagram []byte) bool {
	return len(datagram) >= probeHeader+probeBytes && binary.BigEndian.Uint64(datagram[probeHeader:]) == p.cookie
}

// packet returns the UDP payload of a probe whose IP packet has the size.
func (p *prober) packet(size int) []byte {
	b := make([]byte, size-outerHeader)
	b[0], b[4] = 0x08, probeKind // the VNI is valid; its first byte is the kind
	mac := api.EndpointMAC(p.name)
	copy(b[8:], mac[:])
	binary.BigEndian.PutUint16(b[20:], unix.ETH_P_IP)
	binary.BigEndian.PutUint64(b[probeHeader:], p.cookie)
	binary.BigEndian.PutUint32(b[probeHeader+8:], uint32(size))
	return b
}
