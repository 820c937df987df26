package wireguard

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/orch-dev/orch/pkg/api"
)

func TestJudge(t *testing.T) {
	now := time.Unix(1e9, 0)
	var members []api.Member
	var peers []wgtypes.Peer
	missing := map[api.NodeID]time.Duration{}
	for i, m := range []struct {
		node                  api.NodeID
		step                  api.PairStep
		handshake, hasBeenOut time.Duration // ago; 0: it has no key
	}{
		{"in clear", api.PairClear, 0, time.Hour},
		{"tries", api.PairTries, time.Second, 0},
		{"encrypted", api.PairEncrypted, 2 * time.Minute, 0},
		{"without a key", api.PairTries, 0, handshakePatience},
		{"expired", api.PairEncrypted, sessionLife, handshakePatience},
		{"just joined", api.PairEncrypted, 0, time.Second},
	} {
		addr := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
		members, missing[m.node] = append(members, api.Member{Node: m.node, Addr: addr, Step: m.step}), m.hasBeenOut
		if m.handshake > 0 {
			peers = append(peers, wgtypes.Peer{AllowedIPs: []net.IPNet{single(addr)}, LastHandshakeTime: now.Add(-m.handshake)})
		}
	}
	got := judge(members, 4, peers, now, func(s session) time.Time { return now.Add(-missing[s.node]) })
	want := Trial{TunnelTrial: api.TunnelTrial{Epoch: 4, Peers: 5, Reached: 2, Silent: []api.NodeID{"expired", "without a key"}}, Untried: members[1:2]}
	if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); diff != "" || !got.IsOpen() {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
