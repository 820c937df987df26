package dataplane

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// fragmentWait is the wait for answers, per try. It allows for distant nodes.
const fragmentWait = 500 * time.Millisecond

// ProbeFragments sends probes through a WireGuard device, and returns the members whose answers do not arrive, sorted.
// An answer is as long as the longest packet of the overlay, so WireGuard's packet for it comes in fragments. port is the overlay's.
func ProbeFragments(from netip.Addr, port uint16, device int, members []api.Member) ([]api.NodeID, error) {
	port = cmp.Or(port, api.OverlayPort)
	p, err := OpenPathProbe(from, port)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	unanswered := make(map[uint64]api.NodeID)
	for i, m := range members {
		unanswered[uint64(i)] = m.Node
	}
	through := unix.PktInfo4(&unix.Inet4Pktinfo{Ifindex: int32(device), Spec_dst: from.As4()})
	for try := 0; try < probeTries && len(unanswered) > 0; try++ {
		for i := range unanswered {
			to := members[i].Addr
			packet := (&prober{name: to, cookie: i}).packet(probeFloor)
			binary.BigEndian.PutUint16(packet[probePortAt:], p.own)
			_, _, _ = p.conn.WriteMsgUDPAddrPort(packet, through, netip.AddrPortFrom(to, port)) // a probe that is not sent gets no answer
		}
		if err := p.takeAnswers(unanswered); err != nil {
			return nil, fmt.Errorf("read the answers to probes: %w", err)
		}
	}
	return slices.Sorted(maps.Values(unanswered)), nil
}

// takeAnswers deletes the probes that are answered within fragmentWait.
func (p *PathProbe) takeAnswers(unanswered map[uint64]api.NodeID) error {
	if err := p.conn.SetReadDeadline(time.Now().Add(fragmentWait)); err != nil {
		return err
	}
	head := make([]byte, probeHeader+probeBytes)
	for len(unanswered) > 0 {
		n, err := p.conn.Read(head)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return err
		}
		if n == len(head) {
			delete(unanswered, binary.BigEndian.Uint64(head[probeHeader:]))
		}
	}
	return nil
}
