package netcmd

import (
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

// FuzzTrace looks for arguments of `orch net trace` that are accepted, but change on their way to
// the nodes.
func FuzzTrace(f *testing.F) {
	f.Add("203.0.113.9", "8080")
	f.Add("203.0.113.9:51000", "53/udp")
	f.Add("[2001:db8::1]:1", "[::1]:80/tcp")
	f.Add("fe80::1%eth0", "10.128.0.2:5432/tcp")
	f.Fuzz(func(t *testing.T, client, dest string) {
		req, err := api.ParseTrace(client, dest)
		if err != nil {
			return
		}
		if !req.Client.Addr().IsValid() || req.Protocol != api.TCP && req.Protocol != api.UDP {
			t.Fatalf("%q %q is accepted as %+v", client, dest, req)
		}
		text, err := json.Marshal(req)
		if err != nil {
			t.Fatal(err)
		}
		got := new(api.NetTraceRequest)
		if err := json.Unmarshal(text, got); err != nil {
			t.Fatalf("%q %q is sent as %s, which is invalid: %v", client, dest, text, err)
		}
		if diff := cmp.Diff(req, got, cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{})); diff != "" {
			t.Fatalf("%q %q (-sent +received):\n%s", client, dest, diff)
		}
	})
}
