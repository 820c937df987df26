package netdev

import (
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/pkg/api"
)

// Clients enter at wanted devices with an address. Other nodes can also use devices in a subnet
// of the uplink.
func TestEntrances(t *testing.T) {
	f := newFabric(t)
	f.neighbour(t)
	in(t, f.node, func() error {
		for _, name := range []string{"bare0", "second0"} {
			attrs := netlink.NewLinkAttrs()
			attrs.Name = name
			if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil {
				return err
			}
		}
		if err := give("second0", netip.MustParsePrefix("192.0.2.77/24")); err != nil {
			return err
		}
		side, second := indexOf(t, "side0"), indexOf(t, "second0")
		for wanted, want := range map[string][]api.Entrance{
			"side0":   {{IfIndex: side, Clients: true}, {IfIndex: second, Nodes: true}},
			"second0": {{IfIndex: second, Clients: true, Nodes: true}},
			"bare0":   {{IfIndex: second, Nodes: true}}, // it has no address
			"up0":     {{IfIndex: second, Nodes: true}},
			"lo":      {{IfIndex: second, Nodes: true}},
		} {
			got, err := f.links.Entrances(func(device string) bool { return device == wanted })
			if diff := cmp.Diff(want, got); err != nil || diff != "" {
				t.Errorf("%s: %v (-want +got):\n%s", wanted, err, diff)
			}
		}
		return nil
	})
}

func indexOf(t *testing.T, device string) int {
	t.Helper()
	dev, err := net.InterfaceByName(device)
	if err != nil {
		t.Fatal(err)
	}
	return dev.Index
}

// A device of a VPN has no Ethernet headers.
func TestEntranceOfAVPN(t *testing.T) {
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		t.Skip("no tun device can be made: ", err)
	}
	f := newFabric(t)
	in(t, f.node, func() error {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "wg0"
		if err := netlink.LinkAdd(&netlink.Tuntap{LinkAttrs: attrs, Mode: netlink.TUNTAP_MODE_TUN, Flags: netlink.TUNTAP_NO_PI}); err != nil {
			return err
		}
		if err := give("wg0", netip.MustParsePrefix("100.64.0.1/32")); err != nil {
			return err
		}
		got, err := f.links.Entrances(func(string) bool { return true })
		if diff := cmp.Diff([]api.Entrance{{IfIndex: indexOf(t, "wg0"), Clients: true, Bare: true}}, got); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
		return err
	})
}

// dhcpcd gives addresses to all devices. An entrance would drop the task's packets, as those of a stranger.
func TestOwnDevicesAreNoEntrances(t *testing.T) {
	f := newFabric(t)
	f.attach(t, taskA, newNS(t), addrA)
	sh(t, f.node, "ip link add orch-merge type vxlan id 1 dstport 4789\nip addr add 169.254.3.4/16 dev orch-merge\nip addr add 169.254.3.5/16 dev "+DeviceName(taskA))
	in(t, f.node, func() error {
		entrances, err := f.links.Entrances(func(string) bool { return true })
		if len(entrances) > 0 {
			t.Errorf("the entrances are %+v, want none", entrances)
		}
		return err
	})
}
