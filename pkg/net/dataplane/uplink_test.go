package dataplane_test

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// XDP needs Ethernet headers, which the devices of VPNs lack.
func TestXDPWithoutEthernet(t *testing.T) {
	needFabric(t)
	f := &fabric{t: t, prefix: fmt.Sprintf("dpt-vpn-%d", os.Getpid())}
	n := &node{space: f.space("n"), pins: fmt.Sprintf("/sys/fs/bpf/dpt-vpn-%d", os.Getpid())}
	newVPN(t).join(n.space, "wg0", 1420)
	err := n.do(func() (err error) {
		n.dp, err = dataplane.Open(dataplane.Config{PinDir: n.pins, Uplink: "wg0", Mode: dataplane.ModeXDP})
		return err
	})
	n.purge()
	if err == nil || !strings.Contains(err.Error(), "wg0 has no Ethernet headers, which XDP needs; use --datapath auto or tc") {
		t.Errorf("%v", err)
	}
}

// Without its uplink, a node keeps its own traffic running. After a restart it uses the device
// that has replaced the uplink.
func TestUplinkReplaced(t *testing.T) {
	for _, mode := range []dataplane.Mode{dataplane.ModeXDP, dataplane.ModeTC} {
		t.Run(string(mode), func(t *testing.T) {
			c := newCluster(t, mode)
			c.apply(c.backends(1)...)
			n := c.nodes[0]
			sw := &space{fabric: c.fabric, name: c.prefix + "-sw"}
			n.ip("link del eth0\n")
			n.apply(c.plan(n, c.backends(1, 2)...))
			if name, _, err := c.caller.who(netip.AddrPortFrom(c.web[0].addr, appPort)); err != nil || name != "web1" {
				t.Errorf("from task to task without an uplink: %q, %v; verdicts %v", name, err, nonZero(n))
			}
			c.plug(sw, n.space, n.addr)
			if mode == dataplane.ModeXDP {
				c.prepareForXDP(sw, "n1")
			}
			if err := n.dp.Close(); err != nil {
				t.Fatal(err)
			}
			n.open()
			n.apply(c.plan(n, c.backends(2)...))
			if name, _, err := c.client.who(n.published()); err != nil || name != "web2" {
				t.Errorf("through the new device: %q, %v; verdicts %v", name, err, nonZero(n))
			}
		})
	}
}
