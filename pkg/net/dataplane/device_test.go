package dataplane

import (
	"errors"
	"net"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/tests/need"
)

func TestMTU(t *testing.T) {
	need.BPF(t)
	inLoopback(t) // the machine's own devices change with every container
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU = "other0", 1400
	if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil {
		t.Fatal(err)
	}
	all, err := net.Interfaces()
	if err != nil || len(all) < 2 {
		t.Fatal(all, err)
	}
	for _, dev := range all {
		if got, err := mtu(dev.Index); err != nil || got != dev.MTU {
			t.Errorf("MTU of %s: %d, %v, want %d", dev.Name, got, err, dev.MTU)
		}
	}
	const never = 1 << 30 // no interface gets such an index
	if _, err := mtu(never); !errors.Is(err, unix.ENODEV) {
		t.Errorf("MTU of no interface: %v", err)
	}
}
