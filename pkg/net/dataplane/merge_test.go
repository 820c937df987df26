package dataplane_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

func (n *node) wantMerging(deviceError string, gro bool) {
	n.t.Helper()
	want := api.Merging{DeviceError: deviceError, Cards: []api.Card{{Name: "eth0", Driver: "veth", GRO: gro}}}
	if n.cards {
		want.Cards[0].Driver = "virtio_net"
	}
	var got *api.Merging
	n.must(func() (err error) {
		got, err = n.dp.Merging()
		return err
	})
	if diff := cmp.Diff(&want, got); diff != "" {
		n.t.Errorf("merging of %s (-want +got):\n%s", n.name, diff)
	}
}

func (n *node) wantRepaired(want ...string) {
	n.t.Helper()
	var got []string
	n.must(func() (err error) {
		got, err = n.dp.Repair()
		return err
	})
	if !slices.Equal(got, want) {
		n.t.Errorf("%s has repaired %q, want %q", n.name, got, want)
	}
}

// Without the device, nothing merges. It appears under open connections.
func testMergeDeviceAppears(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	upload := stream{name: "upload", transfer: c.caller.upload, to: c.web[1].app(), at: c.web[1].space}
	for _, n := range c.nodes {
		n.must(n.dp.Close)
		n.ip("link del orch-merge\n")
	}
	if mean := upload.meanPacket(); mean > c.mtu {
		t.Errorf("without the device: %d bytes per packet", mean)
	}
	open := c.openMany(5)
	running := make(chan error)
	go func() { running <- c.client.download(c.nodes[0].published(), bulk(100)) }()
	defer func() {
		if err := <-running; err != nil {
			t.Error(err)
		}
	}()
	for _, n := range c.nodes {
		n.open()
		n.apply(c.plan(n, c.backends(2)...))
		n.wantMerging("", true)
	}
	open.mustAnswer("the device has appeared")
	upload.wantLarge()
}

// vxlanDatagram returns a VXLAN packet, from its VXLAN header on, with an IPv4 datagram.
func vxlanDatagram(vni uint32, mac []byte, from, to netip.AddrPort, text string, sum uint16) []byte {
	be := binary.BigEndian
	udp := be.AppendUint16(be.AppendUint16(be.AppendUint16(be.AppendUint16(nil, from.Port()), to.Port()), uint16(8+len(text))), sum)
	ip := slices.Concat([]byte{0x45, 0, 0, byte(28 + len(text)), 0, 0, 0x40, 0, 64, unix.IPPROTO_UDP, 0, 0}, from.Addr().AsSlice(), to.Addr().AsSlice())
	be.PutUint16(ip[10:], checksum(ip))
	return slices.Concat([]byte{8, 0, 0, 0}, be.AppendUint32(nil, vni<<8), mac, []byte{2, 0, 0, 0, 0, 9, 8, 0}, ip, udp, []byte(text))
}

// listen returns a UDP socket, and closes it after the test.
func (s *space) listen(port uint16) (server *net.UDPConn) {
	s.t.Helper()
	s.must(func() (err error) {
		server, err = net.ListenUDP("udp4", &net.UDPAddr{Port: int(port)})
		return err
	})
	s.t.Cleanup(func() { server.Close() })
	return server
}

// wantFirst checks the text of the first datagram that arrives.
func wantFirst(t *testing.T, server *net.UDPConn, want string) {
	t.Helper()
	server.SetReadDeadline(time.Now().Add(patience))
	buf := make([]byte, 100)
	if n, err := server.Read(buf); err != nil || string(buf[:n]) != want {
		t.Errorf("received %q, %v; want %q", buf[:n], err, want)
	}
}

// The kernel counts the overlay's missing checksum as verified. That must not cover the inner one.
func testWrongChecksum(t *testing.T, c *cluster) {
	const direct = 3 << 16
	c.apply()
	web := c.web[1]
	from, to, mac := netip.AddrPortFrom(c.caller.addr, 45000), netip.AddrPortFrom(web.addr, 84), api.EndpointMAC(web.addr)
	server := web.listen(to.Port())
	conn, err := c.nodes[0].datagrams(netip.AddrPortFrom(web.node.addr, api.OverlayPort))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	setOption(t, conn, unix.SOL_SOCKET, unix.SO_NO_CHECK, 1)
	conn.Write(vxlanDatagram(direct, mac[:], from, to, "wrong checksum", 0xbad))
	conn.Write(vxlanDatagram(direct, mac[:], from, to, "no checksum", 0))
	wantFirst(t, server, "no checksum")
}

// VXLAN to another address of the node passes the programs, and reaches the device. An open device
// would deliver the inner packet as if the node had received it.
func testMergeDeviceIsClosed(t *testing.T, c *cluster) {
	c.apply()
	n, second := c.nodes[0], netip.MustParseAddr("172.31.77.51")
	n.ip(fmt.Sprintf("addr add %s/32 dev eth0\n", second))
	defer n.ip(fmt.Sprintf("addr del %s/32 dev eth0\n", second))
	n.must(func() error { return writeSysctl("ipv4/conf/all/rp_filter", "0") })
	to := netip.AddrPortFrom(n.addr, 85)
	server := n.listen(to.Port())
	conn, err := c.client.datagrams(netip.AddrPortFrom(second, api.OverlayPort))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	send := func(text string) {
		n.must(func() error { return writeSysctl("ipv4/conf/orch-merge/rp_filter", "0") })
		received := func() string { return run(t, "ip", "netns", "exec", n.name, "ip", "-s", "link", "show", "orch-merge") }
		before := received()
		conn.Write(vxlanDatagram(1<<24-1, slices.Repeat([]byte{0xff}, 6), netip.AddrPortFrom(clientAddr, 45000), to, text, 0))
		for deadline := time.Now().Add(patience); received() == before; {
			if time.Now().After(deadline) {
				t.Fatalf("%q has not reached the device", text)
			}
		}
	}
	send("as it was created")
	for _, damage := range []string{"ip link del orch-merge", "ip link set orch-merge down", "tc qdisc del dev orch-merge clsact"} {
		run(t, "ip", append([]string{"netns", "exec", n.name}, strings.Fields(damage)...)...)
		n.wantRepaired("orch-merge")
		send("after " + damage)
	}
	n.wantRepaired()
	run(t, "ip", "netns", "exec", n.name, "tc", "qdisc", "del", "dev", "orch-merge", "clsact")
	send("without the filter")
	wantFirst(t, server, "without the filter")
	n.wantRepaired("orch-merge")
}

// A Swarm's devices share the port, whichever comes first. A device with other flags cannot, and
// traffic works without the merge device.
func testMergeDeviceBesideOthers(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	n := c.nodes[1]
	n.ip("link add swarm up type vxlan id 4097 dstport 4789 proxy l2miss l3miss\nlink del orch-merge\n")
	n.wantRepaired("orch-merge")
	n.ip("link del swarm\nlink del orch-merge\nlink add other up type vxlan external dstport 4789\n")
	n.wantRepaired()
	n.wantMerging("listen on UDP port 4789: address already in use", true)
	c.caller.asks(c.web[1].app(), "web2", c.caller.addr)
	n.ip("link del other\n")
	n.wantRepaired("orch-merge")
	n.wantMerging("", true)
}

// Another program's VXLAN shares the overlay's port, with a node and with a machine outside the cluster.
func testForeignVXLAN(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	n := c.nodes[0]
	link := func(s *space, vni int, remote, inner netip.Addr) {
		s.ip(fmt.Sprintf("link add vx%d up type vxlan id %[1]d dstport 4789 remote %s\naddr add %s/30 dev vx%[1]d\n", vni, remote, inner))
		t.Cleanup(func() { s.ip(fmt.Sprintf("link del vx%d\n", vni)) })
	}
	server := n.listen(86)
	before := n.drops("not-member") + n.drops("malformed")
	for i, peer := range []struct {
		*space
		addr netip.Addr
		vni  int
	}{{c.client, clientAddr, 42}, {c.nodes[1].space, c.nodes[1].addr, 3 << 16}} {
		inner := netip.AddrFrom4([4]byte{192, 168, byte(i), 1})
		link(n.space, peer.vni, peer.addr, inner)
		link(peer.space, peer.vni, n.addr, inner.Next())
		conn, err := peer.datagrams(netip.AddrPortFrom(inner, 86))
		if err != nil {
			t.Fatal(err)
		}
		conn.Write([]byte(peer.name))
		wantFirst(t, server, peer.name)
		conn.Close()
	}
	if dropped := n.drops("not-member") + n.drops("malformed") - before; dropped > 0 {
		t.Errorf("%d packets count as dropped", dropped)
	}
	c.caller.asks(c.web[1].app(), "web2", c.caller.addr)
}

// A card that merges more than 64 KB would hand the programs packets whose lengths do not fit into their headers.
func testBigTCP(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	n := c.nodes[0]
	n.must(func() error {
		card, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		// Kernels before 6.3 ignore one limit or both.
		return errors.Join(netlink.LinkSetGROMaxSize(card, 196608), netlink.LinkSetGROIPv4MaxSize(card, 196608))
	})
	n.wantRepaired()
	n.must(func() error {
		card, err := netlink.LinkByName("eth0")
		if err == nil && max(card.Attrs().GROMaxSize, card.Attrs().GROIPv4MaxSize) > 65536 {
			err = fmt.Errorf("eth0 merges %d bytes of IPv6 and %d of IPv4", card.Attrs().GROMaxSize, card.Attrs().GROIPv4MaxSize)
		}
		return err
	})
}
