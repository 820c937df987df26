package node

import (
	"net"
	"net/netip"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/node/identity"
)

func TestTryTCPPorts(t *testing.T) {
	listen := func() (net.Listener, uint16) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l, netip.MustParseAddrPort(l.Addr().String()).Port()
	}
	_, open := listen()
	l, closed := listen()
	l.Close()
	p := &api.PeerFacts{Addr: netip.MustParseAddr("127.0.0.1"), APIPort: closed, GossipPort: open}
	tryTCPPorts(t.Context(), p)
	if p.APIError == "" || p.GossipTCPError != "" || p.RoundTrip <= 0 {
		t.Errorf("want an error for the API, and the round trip of gossip: %+v", p)
	}
}

// A new leader's own reports may be late, because they went to the lost leader. If it then counted itself as out of
// reach, two of three nodes would be silent, and the lost one's tasks would wait for 30 s.
func TestOwnKernelIsNeverSilent(t *testing.T) {
	deaf, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer deaf.Close()
	at := deaf.LocalAddr().(*net.UDPAddr).AddrPort()
	m := &member{self: identity.Self{Node: "self", Addr: at.Addr(), VXLANPort: at.Port()}}
	for id, want := range map[api.NodeID]bool{"self": true, "other": false} {
		if got := m.probeKernel(t.Context(), &api.Node{ID: id, Addr: at.Addr()}); got != want {
			t.Errorf("the kernel of %s answers: %v", id, got)
		}
	}
}
