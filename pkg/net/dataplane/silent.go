package dataplane

import (
	"maps"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// SetSilent sets the underlay addresses of the nodes that seem to be lost. Run deletes the UDP
// flows to their draining backends, so that the next datagram chooses another backend. Otherwise
// a client that keeps sending would stay with a lost backend. TCP connections stay: they time out
// if the node is really lost.
func (d *Dataplane) SetSilent(nodes []netip.Addr) {
	silent := make(map[uint32]bool, len(nodes))
	for _, addr := range nodes {
		silent[be32(addr)] = true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !maps.Equal(d.silent, silent) {
		d.silent = silent
		d.requestSweep()
	}
}

// mustMove reports whether a flow's next packet should choose another backend. UDP flows leave a backend behind a
// silent path, and a draining backend on a silent node. A suspected backend does not drain if no other backend
// serves, and so keeps its flows.
//
// A TCP client that has sent only its SYN also leaves a silent path. No answer comes that way, and the client would
// repeat the SYN until it gives up.
func (s *state) mustMove(id flowID, f bpf.OrchFlow) bool {
	b := s.backends[f.Backend]
	if b.Addr != f.Addr {
		return false
	}
	if id.proto != unix.IPPROTO_UDP {
		return s.unreachable[f.Backend] && f.Flags&^bpf.OrchSeenSEEN_UNPAID == bpf.OrchSeenSEEN_SYN
	}
	return s.unreachable[f.Backend] || (s.silent[b.Node] && b.Flags&bpf.OrchBackendFlagsBACKEND_DRAINING != 0)
}
