package dataplane

import (
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

const (
	protoICMP, protoTCP, protoUDP, protoICMP6 = 1, 6, 17, 58
	etherAt, ipAt                             = 12, 14 // in a frame
)

// ipPacket returns a packet with all checksums, in the family of its addresses.
func ipPacket(proto byte, from, to netip.Addr, l4 []byte) []byte {
	l4 = slices.Clone(l4)
	at := map[byte]int{protoICMP: 2, protoICMP6: 2, protoUDP: 6, protoTCP: 16}[proto]
	pseudo := slices.Concat(from.AsSlice(), to.AsSlice(), []byte{0, proto}, binary.BigEndian.AppendUint16(nil, uint16(len(l4))))
	if proto == protoICMP {
		pseudo = nil
	}
	binary.BigEndian.PutUint16(l4[at:], 0)
	binary.BigEndian.PutUint16(l4[at:], checksum(pseudo, l4))
	if from.Is6() {
		head := slices.Concat([]byte{0x60, 0, 0, 0}, binary.BigEndian.AppendUint16(nil, uint16(len(l4))), []byte{proto, 61})
		return slices.Concat(head, from.AsSlice(), to.AsSlice(), l4)
	}
	head := slices.Concat([]byte{0x45, 0}, binary.BigEndian.AppendUint16(nil, uint16(20+len(l4))), []byte{0, 1, 0x40, 0, 61, proto, 0, 0},
		from.AsSlice(), to.AsSlice())
	binary.BigEndian.PutUint16(head[10:], checksum(head))
	return append(head, l4...)
}

// checksum returns the Internet checksum (RFC 1071). All parts but the last must have an even
// length.
func checksum(parts ...[]byte) uint16 {
	sum := uint32(0)
	for i, b := range slices.Concat(parts...) {
		sum += uint32(b) << (8 * (1 - i%2))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// segment returns a TCP segment or a UDP datagram.
func segment(proto byte, from, to netip.AddrPort, flags byte) []byte {
	l4 := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, from.Port()), to.Port())
	if proto == protoUDP {
		l4 = append(l4, 0, 13, 0, 0)
	} else {
		l4 = append(l4, 0, 0, 0, 1, 0, 0, 0, 2, 5<<4, flags, 0x20, 0, 0, 0, 0, 0)
	}
	return ipPacket(proto, from.Addr(), to.Addr(), append(l4, "hello"...))
}

// icmpError returns an ICMP error about a packet: "too big", for 1300 bytes, or "port
// unreachable". kind is the type in ICMP (RFC 792); for IPv6 it is translated. The quoted
// transport checksum is that of sent, the packet as its sender knows it: the programs leave it
// unchanged, because nobody can verify it.
func icmpError(kind byte, from netip.Addr, about, sent []byte) []byte {
	const tooBig = 4
	quoted, sums := slices.Clone(about[:28]), 26
	proto, l4 := byte(protoICMP), []byte{3, kind, 0, 0, 0, 0, 0, 0}
	to := netip.AddrFrom4([4]byte(about[12:]))
	if from.Is6() {
		quoted, sums = slices.Clone(about[:48]), 46
		proto, l4 = protoICMP6, []byte{1, 4, 0, 0, 0, 0, 0, 0}
		to = netip.AddrFrom16([16]byte(about[8:]))
		if kind == tooBig {
			l4[0], l4[1] = 2, 0
		}
	}
	if kind == tooBig {
		binary.BigEndian.PutUint16(l4[6:], 1300)
	}
	copy(quoted[sums:], sent[sums:sums+2]) // for TCP it is a part of the sequence number
	return ipPacket(proto, from, to, append(l4, quoted...))
}

// frame returns a packet with an Ethernet header without addresses.
func frame(packet []byte) []byte {
	f := make([]byte, ipAt, ipAt+len(packet))
	binary.BigEndian.PutUint16(f[etherAt:], map[byte]uint16{4: 0x0800, 6: 0x86dd}[packet[0]>>4])
	return append(f, packet...)
}

// The bytes of a complete round trip: a client's packet through the ingress node to a task on
// another node, the answer, and the ICMP errors of routers on both paths.
func TestBytesOfARoundTrip(t *testing.T) {
	need.BPF(t)
	addr := netip.MustParseAddr
	a, b, taskV4 := addr("192.0.2.1"), addr("192.0.2.2"), addr("10.128.0.5")
	pool6 := netip.MustParsePrefix("fd6f:7263:6800::/96")
	for _, tt := range []struct {
		name                      string
		proto                     byte
		client, asked, task, near netip.Addr // near: a router at the client
	}{
		{"TCP", protoTCP, addr("203.0.113.9"), a, taskV4, addr("203.0.113.1")},
		{"UDP", protoUDP, addr("203.0.113.9"), a, taskV4, addr("203.0.113.1")},
		{"TCP by IPv6", protoTCP, addr("2001:db8::9"), addr("2001:db8:1::1"), api.Address6(pool6, taskV4), addr("2001:db8::1")},
		{"UDP by IPv6", protoUDP, addr("2001:db8::9"), addr("2001:db8:1::1"), api.Address6(pool6, taskV4), addr("2001:db8::1")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inLoopback(t)
			node := func(self netip.Addr) programs {
				anywhere := netip.IPv4Unspecified()
				if tt.asked.Is6() {
					anywhere = tt.asked
				}
				return programs{t, loadedFor(t, api.NetworkPlan{
					Underlay: self, Pool: netip.MustParsePrefix(api.DefaultPool), Pool6: pool6,
					Members:   []api.Member{{Node: "a", Addr: a}, {Node: "b", Addr: b}},
					Endpoints: []api.PlanEndpoint{{Addr: taskV4, Node: b, IfIndex: 1, Networks: []uint32{1}, Outside: true}},
					Frontends: []api.Frontend{{
						FrontendKey: api.FrontendKey{Addr: anywhere, Port: 8080, Protocol: map[byte]api.Protocol{protoTCP: api.TCP, protoUDP: api.UDP}[tt.proto]},
						Backends:    []api.Backend{{Addr: taskV4, Port: 80, Weight: 1}},
					}},
				})}
			}
			ingress, backend := node(a), node(b)
			client, asked := netip.AddrPortFrom(tt.client, 51000), netip.AddrPortFrom(tt.asked, 8080)
			task := netip.AddrPortFrom(tt.task, 80)
			const syn, synAck = 0x02, 0x12

			request := segment(tt.proto, client, asked, syn)
			carried := ingress.fromUplink(request)
			carried.carries("a client's packet", request)
			if tt.client.Is4() { // XDP passes IPv6 up to TC
				ingress.atXDP(request).is("the same at XDP", carried.packet())
				long := ipPacket(tt.proto, tt.client, tt.asked, append(slices.Clone(request[20:]), make([]byte, 1450)...))
				ingress.atXDP(long).isTooBigError("what does not fit into the overlay", long, 1450)
			}
			backend.fromUplink(carried.packet()).is("at the task", segment(tt.proto, client, task, syn))

			answer := segment(tt.proto, task, client, synAck)
			asAsked := segment(tt.proto, asked, client, synAck)
			back := backend.fromTask(answer)
			back.carries("the answer", asAsked)
			ingress.fromUplink(back.packet()).is("at the client", asAsked)
			if tt.client.Is4() {
				ingress.atXDP(back.packet()).is("at the client by XDP", asAsked)
			}

			const closed, tooBig = 3, 4
			says := icmpError(tooBig, tt.near, asAsked, asAsked)
			back = ingress.fromUplink(says)
			back.carries("too big, says a router at the client", says)
			backend.fromUplink(back.packet()).is("at the task, whose packet it was", icmpError(tooBig, tt.near, answer, asAsked))
			asks := back.packet()
			asks[20+8+8+6] = 6 // the inner source: see MAC_REQUESTS_DSR
			backend.fromUplink(asks)
			backend.fromTask(answer).carries("the answer after an error that asks to have it go straight to the client", asAsked)

			arrived := segment(tt.proto, client, task, syn)
			back = backend.fromTask(icmpError(closed, tt.task, arrived, arrived))
			says = icmpError(closed, tt.asked, request, arrived)
			back.carries("closed, says the task", says)
			ingress.fromUplink(back.packet()).is("at the client, whose packet it was", says)
		})
	}
}

// Azure drops datagrams from port 65330. No client's packets leave a node in VXLAN from there.
func TestNoDatagramFromAPortThatAzureDrops(t *testing.T) {
	need.BPF(t)
	const dropped, ports = 65330, 1 << 14 // VXLAN uses the highest 2^14 ports (RFC 7348)
	inLoopback(t)
	addr := netip.MustParseAddr
	a, b, task := addr("192.0.2.1"), addr("192.0.2.2"), addr("10.128.0.5")
	ingress := programs{t, loadedFor(t, api.NetworkPlan{
		Underlay: a, Pool: netip.MustParsePrefix(api.DefaultPool), Members: []api.Member{{Node: "a", Addr: a}, {Node: "b", Addr: b}},
		Endpoints: []api.PlanEndpoint{{Addr: task, Node: b}},
		Frontends: []api.Frontend{{FrontendKey: api.FrontendKey{Addr: a, Port: 80, Protocol: api.TCP}, Backends: []api.Backend{{Addr: task, Weight: 1}}}},
	})}
	client, tried := addr("203.0.113.9"), 0
	for port := range uint16(math.MaxUint16) {
		p := packet{saddr: be32(client), sport: be16(port), daddr: be32(a), dport: be16(80), proto: protoTCP}
		if p.hash()%ports != dropped%ports {
			continue
		}
		tried++
		request := segment(protoTCP, netip.AddrPortFrom(client, port), netip.AddrPortFrom(a, 80), 2)
		for _, out := range []output{ingress.fromUplink(request), ingress.atXDP(request)} {
			if got := binary.BigEndian.Uint16(out.packet()[20:]); got == dropped {
				t.Errorf("a packet from port %d leaves from port %d", port, got)
			}
		}
	}
	if tried == 0 {
		t.Error("no client port tried")
	}
}

// inLoopback moves the test, and the programs that it runs, to a new namespace, where all
// routes lead to the loopback device and to a neighbour there.
func inLoopback(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // never unlocked, so that the namespace ends with the thread
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		t.Fatal(err)
	}
	for _, all := range []string{"0.0.0.0/0", "::/0"} {
		_, to, _ := net.ParseCIDR(all)
		if err := netlink.RouteAdd(&netlink.Route{LinkIndex: lo.Attrs().Index, Dst: to, Scope: netlink.SCOPE_LINK}); err != nil {
			t.Fatalf("route %s: %v", all, err)
		}
	}
	if err := os.WriteFile("/proc/sys/net/ipv4/conf/lo/forwarding", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	neighbour := &netlink.Neigh{LinkIndex: lo.Attrs().Index, IP: net.IPv4(192, 0, 2, 2), HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}, State: netlink.NUD_PERMANENT}
	if err := netlink.NeighSet(neighbour); err != nil {
		t.Fatal(err)
	}
}

// programs are those of a node.
type programs struct {
	t *testing.T
	d *Dataplane
}

// output is the frame that a program returned.
type output struct {
	t     *testing.T
	frame []byte
}

// Verdicts for packets that go to another device, or back out of the same one.
const (
	redirected  = 7 // TC_ACT_REDIRECT
	transmitted = 3 // XDP_TX
)

func (w programs) run(program interface {
	Test([]byte) (uint32, []byte, error)
}, packet []byte, want uint32) output {
	w.t.Helper()
	verdict, out, err := program.Test(frame(packet))
	if err != nil || verdict != want {
		w.t.Fatalf("verdict %d, want %d: %v", verdict, want, err)
	}
	return output{w.t, out}
}

func (w programs) fromUplink(packet []byte) output {
	w.t.Helper()
	return w.run(w.d.pins.Programs.UplinkTc, packet, redirected)
}

func (w programs) atXDP(packet []byte) output {
	w.t.Helper()
	return w.run(w.d.pins.Programs.UplinkXdp, packet, transmitted)
}

func (w programs) fromTask(packet []byte) output {
	w.t.Helper()
	return w.run(w.d.pins.Programs.FromTask, packet, redirected)
}

func (o output) packet() []byte { return o.frame[ipAt:] }

func (o output) is(what string, want []byte) {
	o.t.Helper()
	if !slices.Equal(o.packet(), want) {
		o.t.Errorf("%s:\n%x, want\n%x", what, o.packet(), want)
	}
}

// carries checks that a VXLAN packet contains the packet unchanged, and that its header's
// checksum is right.
func (o output) carries(what string, inner []byte) {
	o.t.Helper()
	const vxlan = 20 + 8 + 8
	outer := o.packet()
	if len(outer) != vxlan+len(frame(inner)) || checksum(outer[:20]) != 0 || outer[9] != protoUDP ||
		!slices.Equal(outer[vxlan+etherAt:], frame(inner)[etherAt:]) {
		o.t.Errorf("%s:\n%x, want in VXLAN\n%x", what, outer, inner)
	}
}

// isTooBigError checks for an ICMP error with the largest size that fits (RFC 1191), from the
// address that the sender has called.
func (o output) isTooBigError(what string, about []byte, mtu uint16) {
	o.t.Helper()
	p := o.packet()
	want := binary.BigEndian.AppendUint16([]byte{3, 4, 0, 0, 0, 0}, mtu)
	if len(p) >= 24 {
		copy(want[2:], p[22:24]) // the checksum
	}
	want = slices.Concat([]byte{protoICMP}, about[16:20], about[12:16], want, about[:28])
	if len(p) != 20+8+28 || checksum(p[:20]) != 0 || checksum(p[20:]) != 0 || !slices.Equal(slices.Concat(p[9:10], p[12:]), want) {
		o.t.Errorf("%s:\n%x, want an error with\n%x", what, p, want)
	}
}
