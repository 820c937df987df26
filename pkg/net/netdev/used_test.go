package netdev

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A machine of Google Cloud has an address of its own and a route to its gateway. A VPN has routes
// in another table.
func TestUsedNetworks(t *testing.T) {
	ns := newNS(t)
	sh(t, ns, `ip link add ens4 type veth peer name x
ip link set ens4 up
ip link set x up
ip addr add 10.128.0.2/32 dev ens4
ip route add 10.128.0.1 dev ens4 proto dhcp scope link src 10.128.0.2 metric 100
ip route add default via 10.128.0.1 dev ens4 proto dhcp src 10.128.0.2 metric 100
ip route add 10.64.7.0/24 dev ens4 table 52`)
	in(t, ns, func() error {
		used, err := UsedNetworks()
		got := make(map[netip.Prefix]string)
		for _, u := range used {
			got[u.Prefix] = u.By
		}
		want := map[netip.Prefix]string{
			netip.MustParsePrefix("10.128.0.1/32"): "the route 10.128.0.1/32 dev ens4",
			netip.MustParsePrefix("10.128.0.2/32"): "the address 10.128.0.2/32 dev ens4",
			netip.MustParsePrefix("10.64.7.0/24"):  "the route 10.64.7.0/24 dev ens4",
		}
		if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if by := api.UserOf(pool, used); by == "" {
			t.Errorf("%s seems free", pool)
		}
		return err
	})
}

// The neighbour's address is none of the node's own: the kernel drops packets from these before any
// firewall.
func TestNeighbour(t *testing.T) {
	ns := newNS(t)
	sh(t, ns, `ip link add eth0 type veth peer name x
ip addr add 192.0.2.7/24 dev eth0
ip addr add 192.0.2.8/24 dev eth0`)
	in(t, ns, func() error {
		for own, want := range map[string]string{"192.0.2.7": "192.0.2.6", "192.0.2.8": "192.0.2.9"} {
			if got, found := Neighbour(netip.MustParseAddr(own)); !found || got.String() != want {
				t.Errorf("%s: %v, want %s", own, got, want)
			}
		}
		return nil
	})
}
