package dataplane_test

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/net/dataplane"
)

func TestRestoreSettings(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	c.apply(c.backends(2)...)
	n := c.nodes[0]
	for _, key := range []string{"ipv4/conf/lo/forwarding", "ipv6/conf/lo/forwarding", "ipv4/conf/lo/accept_local", "ipv4/conf/lo/route_localnet", "ipv4/conf/eth0/forwarding"} {
		n.must(func() error { return writeSysctl(key, "0") })
	}
	all := []string{"net.ipv4.conf.eth0.forwarding=1", "net.ipv4.conf.lo.forwarding=1", "net.ipv6.conf.lo.forwarding=1",
		"net.ipv4.conf.lo.route_localnet=1", "net.ipv4.conf.lo.accept_local=1"}
	for _, want := range [][]string{all, nil} { // the second call finds nothing
		n.must(func() error {
			got, err := n.dp.RestoreSettings()
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("restored settings (-want +got):\n%s", diff)
			}
			return err
		})
	}
	if err := n.download(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), publishedPort), bulk(1)); err != nil {
		t.Errorf("the node at its loopback address: %v", err)
	}
}
