package dataplane_test

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// A frame with a VLAN tag does not belong to the uplink itself. So a host on another VLAN is
// taken neither for a client nor, by its address, for a member. A task cannot send tagged
// frames, which would leave the node on a VLAN of the task's choice.
func testTaggedFrames(t *testing.T, c *cluster) {
	n := c.nodes[0]
	c.apply(c.backends(2)...)
	if n.mode != dataplane.ModeXDP { // XDP does not see the tag, because a veth has removed it
		fromAnotherVLAN(t, c)
	}
	n.dropsOne("unsupported", func() {
		c.caller.sendTagged(n.hardwareAddr("orc-caller"), tcpPacket(netip.AddrPortFrom(c.caller.addr, 45962), c.web[1].app(), tcpSYN))
	})
}

func fromAnotherVLAN(t *testing.T, c *cluster) {
	n := c.nodes[0]
	before := n.drops("not-member")
	tagged, plain := netip.AddrPortFrom(clientAddr, 45960), netip.AddrPortFrom(clientAddr, 45961)
	c.client.sendTagged(n.hardwareAddr("eth0"), tcpPacket(tagged, n.published(), tcpSYN))
	c.client.sendTagged(n.hardwareAddr("eth0"), ipUDP(clientAddr, netip.AddrPortFrom(n.addr, api.OverlayPort)))
	c.client.sendTCP(plain, n.published(), tcpSYN)
	known := func(client netip.AddrPort) bool {
		list, err := n.dp.Flows(api.NetFlowsRequest{Client: client.Addr(), Limit: allFlows})
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(list.Flows, func(f api.NetFlow) bool { return f.Client == client })
	}
	c.await(func() bool { return known(plain) }, "a frame without a tag begins no flow")
	if known(tagged) {
		t.Error("a frame of another VLAN has created a flow")
	}
	if n.drops("not-member") != before {
		t.Error("VXLAN of another VLAN was handled")
	}
}

// ipUDP returns a datagram without data.
func ipUDP(from netip.Addr, to netip.AddrPort) []byte {
	p := tcpPacket(netip.AddrPortFrom(from, 45963), to, 0)
	p[9], p[24], p[25] = unix.IPPROTO_UDP, 0, 20
	return p
}

func (s *space) hardwareAddr(device string) (addr net.HardwareAddr) {
	s.t.Helper()
	s.must(func() error {
		dev, err := net.InterfaceByName(device)
		if err == nil {
			addr = dev.HardwareAddr
		}
		return err
	})
	return addr
}

// sendTagged sends an IPv4 packet with the tag of VLAN 7 from the namespace's eth0.
func (s *space) sendTagged(to net.HardwareAddr, packet []byte) {
	s.t.Helper()
	index, from := s.index(s, "eth0"), s.hardwareAddr("eth0")
	s.must(func() error {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		frame := slices.Concat(to, from, []byte{0x81, 0, 0, 7, 8, 0}, packet)
		return unix.Sendto(fd, frame, 0, &unix.SockaddrLinklayer{Ifindex: index, Halen: 6})
	})
}
