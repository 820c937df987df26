package dataplane_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// The probe finds a card that spoils the checksums inside VXLAN. Here it is a rule of the switch.
func TestProbeChecksum(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	c.apply()
	a, b := c.nodes[0], c.nodes[1]
	want := func(want api.Checksum) {
		t.Helper()
		if got := repeat(a, want, func() (api.Checksum, error) {
			return dataplane.ProbeChecksum(t.Context(), "eth0", a.addr, netip.AddrPortFrom(b.addr, api.OverlayPort))
		}); got != want {
			t.Errorf("%q, want %q; verdicts there %v", got, want, nonZero(b))
		}
	}
	want(api.ChecksumVirtual)
	a.must(func() error { return netdev.DisableChecksumOffload("eth0") })
	want(api.ChecksumRight)

	const checksumAt = 8 * (20 + 8 + 8 + 14 + 20 + 6) // bits: IPv4, UDP, VXLAN, Ethernet, IPv4, in UDP
	sw := &space{fabric: c.fabric, name: c.prefix + "-sw"}
	sw.nft(fmt.Sprintf("table netdev card { chain n1 { type filter hook ingress device n1 priority 0; udp dport %d @nh,%d,16 set 0x1234; }; }", api.OverlayPort, checksumAt))
	want(api.ChecksumWrong)
	sw.nft("delete table netdev card")
	want(api.ChecksumRight)
	if dropped := b.stats().Drops["malformed"].Packets; dropped > 0 {
		t.Errorf("the other node has dropped %d packets of the probes", dropped)
	}
}

// The network namespace of a process is that of its first thread (/proc/PID/ns/net). A probe has a
// namespace of its own, and may run on any thread.
func TestProbeChecksumLeavesTheProcess(t *testing.T) {
	needFabric(t)
	f := &fabric{t: t, prefix: fmt.Sprintf("dpk-%d", os.Getpid())}
	s := f.space("node")
	s.ip("link add eth0 type veth peer name switch\naddr add 192.0.2.1/24 dev eth0\nlink set eth0 up\n")
	where := func() string {
		t.Helper()
		name, err := os.Readlink("/proc/self/ns/net")
		if err != nil {
			t.Fatal(err)
		}
		return name
	}
	before := where()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 30 {
		err := netdev.Do("/run/netns/"+s.name, func() error {
			_, err := dataplane.ProbeChecksum(ctx, "eth0", netip.MustParseAddr("192.0.2.1"), netip.MustParseAddrPort("192.0.2.2:4789"))
			return err
		})
		if !errors.Is(err, context.Canceled) {
			t.Fatalf("%v, want the error of the context", err)
		}
		if now := where(); now != before {
			t.Fatalf("the process has moved from %s to %s", before, now)
		}
	}
}
