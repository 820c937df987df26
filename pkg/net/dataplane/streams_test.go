package dataplane_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// On a wire that carries only packets of its MTU, the receiver must merge them again.
func TestWire(t *testing.T) {
	needFabric(t)
	t.Run("wire", func(t *testing.T) {
		f := &fabric{t: t, mtu: 1500}
		f.build(dataplane.ModeAuto)
		f.segment()
		newClusterOn(f).run([]clusterTest{
			{"streams", testStreams},
			{"the sender's card segments", testSendersCardSegments},
			{"merged datagrams", testMergedDatagrams},
			{"wrong checksum", testWrongChecksum},
			{"forwarding task", testForwardingTask},
			{"tunnel between tasks", testTunnelBetweenTasks},
			{"merged packets are counted", testSegmentsAreCounted},
			{"entrances", testEntrances},
			{"fragments", testFragments},
			{"BIG TCP", testBigTCP},
			{"merge device appears", testMergeDeviceAppears},
			{"merge device is closed", testMergeDeviceIsClosed},
			{"merge device beside others", testMergeDeviceBesideOthers},
		})
	})
	t.Run("stale marks", func(t *testing.T) {
		defer dataplane.UseSpec(dataplane.LoadKeepingMarks)()
		f := &fabric{t: t, mtu: 1500}
		f.build(dataplane.ModeAuto)
		f.segment()
		newClusterOn(f).run([]clusterTest{{"the sender's card segments", testSendersCardSegments}})
	})
}

// segment makes the switch send what a wire would: packets of the MTU, with their checksums.
func (f *fabric) segment() {
	f.t.Helper()
	sw := &space{fabric: f, name: f.prefix + "-sw"}
	for _, host := range f.hosts() {
		port := strings.TrimPrefix(host.name, f.prefix+"-")
		sw.must(func() error { return errors.Join(netdev.SetSegmenting(port), netdev.SetTxChecksum(port, false)) })
		host.must(func() error { return netdev.SetGRO("eth0", true) })
	}
}

// hosts returns all that is plugged into the switch.
func (f *fabric) hosts() []*space {
	return []*space{f.client, f.nodes[0].space, f.nodes[1].space, f.nodes[2].space}
}

// offloads sets offloads of eth0, as arguments of `ethtool -K`.
func (s *space) offloads(settings string) {
	s.t.Helper()
	run(s.t, "ip", append([]string{"netns", "exec", s.name, "ethtool", "-K", "eth0"}, strings.Fields(settings)...)...)
}

// stream is a transfer, and the place where the size of its packets counts.
type stream struct {
	name     string
	transfer func(to netip.AddrPort, bytes int64) error
	to       netip.AddrPort
	at       *space // its eth0
	sent     bool   // true: count the packets that eth0 sends; false: the received packets
}

// meanPacket runs the transfer, which compares digests, and returns the stream's bytes per packet.
func (s stream) meanPacket() int {
	t := s.at.t
	t.Helper()
	bytes := bulk(10)
	packets := s.at.countDataPackets(s.sent)
	if err := s.transfer(s.to, bytes); err != nil {
		t.Fatalf("%s: %v", s.name, err)
	}
	return int(bytes) / max(1, packets())
}

// wantLarge checks that the packets are longer than any on the wire. They are as long as the sender's
// buffers, and a starved sender has short ones. So the transfer may be repeated.
func (s stream) wantLarge() {
	t := s.at.t
	t.Helper()
	mean := s.meanPacket()
	for deadline := time.Now().Add(patience); mean <= s.at.mtu && time.Now().Before(deadline); {
		mean = s.meanPacket()
	}
	t.Logf("%s: %d bytes per packet", s.name, mean)
	if mean <= s.at.mtu {
		t.Errorf("%s: want packets of more than the MTU", s.name)
	}
}

// countDataPackets counts the packets at eth0 that are longer than an acknowledgment, until the result
// is called. A buffer of several segments counts once.
func (s *space) countDataPackets(sent bool) (stop func() int) {
	s.t.Helper()
	const packetType, longerThan = 0xfffff000 + 4, 300 // SKF_AD_PKTTYPE of linux/filter.h
	direction := unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.PACKET_OUTGOING, Jt: 3}
	if sent {
		direction.Jt, direction.Jf = 0, 3
	}
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: packetType},
		direction,
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_LEN},
		{Code: unix.BPF_JMP | unix.BPF_JGT | unix.BPF_K, K: longerThan, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 1},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
	var fd int
	s.must(func() error {
		dev, err := net.InterfaceByName("eth0")
		if err == nil {
			fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
		}
		if err != nil {
			return err
		}
		return errors.Join(
			unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
			unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: unix.ETH_P_ALL << 8, Ifindex: dev.Index}))
	})
	return func() int {
		defer unix.Close(fd)
		stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
		if err != nil {
			s.t.Fatal(err)
		}
		return int(stats.Packets) // dropped packets count too
	}
}

// eachStream calls f with each way of a stream from or to a task on another node.
func (c *cluster) eachStream(f func(stream)) {
	entry, web := c.nodes[0], c.web[1]
	defer func() { c.dsr = false }()
	for family, to := range map[string]struct{ task, published netip.AddrPort }{
		"IPv4": {web.app(), entry.published()},
		"IPv6": {netip.AddrPortFrom(inner6(web.addr), appPort), entry.published6()},
	} {
		c.dsr = false
		c.apply(c.backends(2)...)
		f(stream{name: family + " to a task", transfer: c.caller.upload, to: to.task, at: web.space})
		f(stream{name: family + " from a task", transfer: c.caller.download, to: to.task, at: c.caller.space})
		f(stream{name: family + " upload", transfer: c.client.upload, to: to.published, at: web.space})
		f(stream{name: family + " download", transfer: c.client.download, to: to.published, at: entry.space})
		c.dsr = true
		c.apply(c.backends(2)...)
		f(stream{name: family + " upload, direct return", transfer: c.client.upload, to: to.published, at: web.space})
		f(stream{name: family + " download, direct return", transfer: c.client.download, to: to.published, at: c.client})
	}
}

func testStreams(_ *testing.T, c *cluster) { c.eachStream(stream.wantLarge) }

// Without offloads, the kernel computes every checksum, and nothing merges.
func testStreamsWithoutOffloads(t *testing.T, c *cluster) {
	for _, host := range c.hosts() {
		defer host.withoutOffloads()()
	}
	c.eachStream(func(s stream) {
		if mean := s.meanPacket(); mean > c.mtu {
			t.Errorf("%s: %d bytes per packet, want at most the MTU", s.name, mean)
		}
	})
	c.nodes[0].wantMerging("", false)
}

// withoutOffloads turns off all offloads of eth0 that are on and can be changed.
func (s *space) withoutOffloads() (restore func()) {
	s.t.Helper()
	var off, on string
	for line := range strings.Lines(run(s.t, "ip", "netns", "exec", s.name, "ethtool", "-k", "eth0")) {
		if name, isOn := strings.CutSuffix(strings.TrimSpace(line), ": on"); isOn {
			off, on = off+name+" off ", on+name+" on "
		}
	}
	s.offloads(off)
	return func() { s.offloads(on) }
}

// The sender's card gets whole buffers. A card that cannot segment tunnels still gets the replies to
// clients whole, because they lose their tunnel marks.
func testSendersCardSegments(_ *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	entry, web := c.nodes[0], c.web[1]
	stream{name: "to a task", transfer: c.caller.upload, to: web.app(), at: entry.space, sent: true}.wantLarge()
	for _, to := range []netip.AddrPort{entry.published(), entry.published6()} {
		stream{name: "upload", transfer: c.client.upload, to: to, at: entry.space, sent: true}.wantLarge()
		stream{name: "reply", transfer: c.client.download, to: to, at: web.node.space, sent: true}.wantLarge()
		entry.offloads("tx-udp_tnl-segmentation off tx-udp_tnl-csum-segmentation off")
		stream{name: "download", transfer: c.client.download, to: to, at: entry.space, sent: true}.wantLarge()
		entry.offloads("tx-udp_tnl-segmentation on tx-udp_tnl-csum-segmentation on")
	}
}

// Some VPNs advise an offload that also merges the datagrams inside VXLAN. Each datagram still arrives.
func testMergedDatagrams(t *testing.T, c *cluster) {
	c.apply()
	for _, offload := range []string{"rx-udp-gro-forwarding", "rx-gro-list"} {
		if !strings.Contains(run(t, "ip", "netns", "exec", c.client.name, "ethtool", "-k", "eth0"), offload) {
			continue // before Linux 5.12
		}
		t.Run(offload, func(t *testing.T) {
			whole := c.t
			c.t = t
			defer func() { c.t = whole }()
			for _, n := range c.nodes {
				n.offloads(offload + " on")
				defer n.offloads(offload + " off")
				n.wantRepaired()
			}
			c.caller.sendsSegmentedDatagrams(c.web[1])
		})
	}
}

// sendsSegmentedDatagrams checks that a task gets each datagram of a burst.
func (k *task) sendsSegmentedDatagrams(to *task) {
	const port, size, count = 82, 1200, 10
	t := k.t
	t.Helper()
	var server *net.UDPConn
	to.must(func() (err error) {
		server, err = net.ListenUDP("udp", &net.UDPAddr{Port: port})
		return err
	})
	defer server.Close()
	server.SetReadDeadline(time.Now().Add(patience))
	for _, addr := range []netip.Addr{to.addr, inner6(to.addr)} {
		client, err := k.datagrams(netip.AddrPortFrom(addr, port))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		setOption(t, client, unix.IPPROTO_UDP, unix.UDP_SEGMENT, size)
		buf := make([]byte, size*count)
		if _, err := client.Write(buf); err != nil {
			t.Fatal(err)
		}
		for i := range count {
			if n, err := server.Read(buf); err != nil || n != size {
				t.Fatalf("datagram %d to %s: %d bytes, %v; verdicts %v", i, addr, n, err, nonZero(to.node))
			}
		}
	}
}

// A task that forwards connections with its own NAT, as a VPN server does, passes on merged packets.
func testForwardingTask(t *testing.T, c *cluster) {
	const port = 83
	c.apply()
	relay, web := c.web[1], c.web[2]
	relay.must(func() error {
		return errors.Join(writeSysctl("ipv4/ip_forward", "1"), writeSysctl("ipv6/conf/all/forwarding", "1"))
	})
	relay.nft(fmt.Sprintf(`table inet relay {
		chain pre { type nat hook prerouting priority -100; tcp dport %d dnat ip to %s; tcp dport %[1]d dnat ip6 to %[3]s; }
		chain post { type nat hook postrouting priority 100; masquerade; }
	}`, port, web.app(), netip.AddrPortFrom(inner6(web.addr), appPort)))
	defer relay.nft("delete table inet relay")
	c.wantNoneUnwritable(func() {
		for _, addr := range []netip.Addr{relay.addr, inner6(relay.addr)} {
			to := netip.AddrPortFrom(addr, port)
			if err := errors.Join(c.caller.upload(to, bulk(10)), c.caller.download(to, bulk(10))); err != nil {
				t.Errorf("through %s: %v; verdicts %v", to, err, nonZero(relay.node))
			}
		}
	})
}

// Tasks can have VXLAN between them, as the nodes of a cluster inside containers have.
func testTunnelBetweenTasks(t *testing.T, c *cluster) {
	c.apply()
	ends := []*task{c.caller, c.web[1]}
	for i, k := range ends {
		k.ip(fmt.Sprintf("link add inner type vxlan id 1 dstport 8472 remote %s dev eth0\naddr add 192.0.2.%d/24 dev inner\nlink set inner up\n", ends[1-i].addr, i+1))
		defer k.ip("link del inner\n")
	}
	to := netip.AddrPortFrom(netip.MustParseAddr("192.0.2.2"), appPort)
	c.wantNoneUnwritable(func() {
		if err := errors.Join(c.caller.upload(to, bulk(10)), c.caller.download(to, bulk(10))); err != nil {
			t.Errorf("%v; verdicts %v", err, nonZero(c.nodes[0]))
		}
	})
}

// wantNoneUnwritable checks that no node fails to resize a packet during f. TCP would hide that.
func (c *cluster) wantNoneUnwritable(f func()) {
	c.t.Helper()
	dropped := func() (sum uint64) {
		for _, n := range c.nodes {
			sum += n.stats().Drops["rewrite"].Packets
		}
		return sum
	}
	before := dropped()
	f()
	if more := dropped() - before; more > 0 {
		c.t.Errorf("the nodes could not rewrite %d packets", more)
	}
}
