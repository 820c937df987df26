package doctor

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestMerging(t *testing.T) {
	const cost = ": " + unmergedCost
	merges := api.Card{Name: "eno1", Driver: "igb", GRO: true}
	for name, tt := range map[string]struct {
		facts *api.Merging
		want  []Finding
	}{
		"an older node": {},
		"all is well": {&api.Merging{Cards: []api.Card{merges}},
			[]Finding{{Level: OK, Found: "eth0 merges the packets of streams from other nodes"}}},
		"one card of a bond": {&api.Merging{Cards: []api.Card{merges, {Name: "eno2", Driver: "igb"}}},
			[]Finding{{Level: Warn, Found: "eno2 does not merge packets, because its receive offload (GRO) is off" + cost, Do: "`ethtool -K eno2 gro on`"}}},
		"a VPN program": {&api.Merging{Cards: []api.Card{{Name: "tailscale0", Driver: "tun", GRO: true}}},
			[]Finding{{Level: OK, Found: "tailscale0 is a tun device, which does not merge packets" + cost}}},
		"a card that merges datagrams": {&api.Merging{Cards: []api.Card{{Name: "eno1", GRO: true, MergesDatagrams: true}}},
			[]Finding{{Level: Warn, Found: "eno1 merges UDP datagrams: bursts of datagrams above the tasks' MTU do not reach the tasks of other nodes",
				Do: "if clients send such datagrams: `ethtool -K eno1 rx-udp-gro-forwarding off rx-gro-list off`"}}},
		"the port is taken": {&api.Merging{DeviceError: "address already in use", Cards: []api.Card{merges}},
			[]Finding{{Level: Warn, Found: "the kernel does not merge packets inside VXLAN (address already in use)" + cost,
				Do: "`modprobe -a vxlan sch_ingress cls_bpf`, or stop the program that has the port (`ss -ulpn`); orch tries again within a minute"}}},
	} {
		f := healthy()
		f.Merging = tt.facts
		var got []Finding
		for _, found := range evaluate(f) {
			if found.Check == "merging" {
				got = append(got, Finding{Level: found.Level, Found: found.Found, Do: found.Do})
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
