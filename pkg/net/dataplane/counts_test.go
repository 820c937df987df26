package dataplane

import (
	_ "embed"
	"encoding/binary"
	commandline "flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/features"
	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

var update = commandline.Bool("update", false, "write testdata/counts.txt again")

// goldenCounts is in the test's program, which tests/kernels runs without the repository.
//
//go:embed testdata/counts.txt
var goldenCounts string

const (
	countsFile = "testdata/counts.txt"
	// instructionSlack is how far the instructions may be from the file's, in percent. Any change of the C code moves them.
	instructionSlack = 5
)

// TestCounts holds the speed of the packet path without a stopwatch. It counts what each hook executes for a packet.
func TestCounts(t *testing.T) {
	need.BPF(t)
	if kernelIsBefore(t, 6, 1) {
		t.Skip("older kernels may need more helper calls to add a tunnel's header")
	}
	s := newCountedSite(t)
	s.countPublishedPorts()
	s.countTasks()
	s.countOthers()
	s.countMergeDevice()
	for hook := range s.a.spec.Programs {
		if !s.counted[hook] {
			t.Errorf("no packet is counted at %s", hook)
		}
	}
	if *update {
		if err := os.WriteFile(countsFile, []byte(countsTable(s.rows)), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, got := strings.Split(goldenCounts, "\n"), strings.Split(countsTable(s.rows), "\n")
	if len(got) != len(want) {
		t.Fatalf("%s has other packets; go test -run TestCounts -update writes it again", countsFile)
	}
	for i := range want {
		if strings.Contains(want[i], "IPv6") && kernelIsBefore(t, 6, 16) {
			continue // it needs more helper calls for checksums, and to remove a tunnel's header
		}
		if !agrees(want[i], got[i]) {
			t.Errorf("the work for a packet has changed. If that is meant, run go test -run TestCounts -update\n      %s\nwant  %s\ngot   %s", want[0], want[i], got[i])
		}
	}
}

func kernelIsBefore(t *testing.T, major, minor uint32) bool {
	t.Helper()
	version, err := features.LinuxVersionCode()
	if err != nil {
		t.Fatal(err)
	}
	return version < major<<16|minor<<8
}

// agrees compares two lines of the table. Only the instructions, in the last column, may differ a little.
func agrees(want, got string) bool {
	split := func(line string) (exact string, instructions int) {
		at := strings.LastIndexByte(line, ' ') + 1
		instructions, _ = strconv.Atoi(line[at:]) // 0 in the heading
		return strings.TrimSpace(line[:at]), instructions
	}
	wantExact, wantInstructions := split(want)
	gotExact, gotInstructions := split(got)
	distance := max(gotInstructions-wantInstructions, wantInstructions-gotInstructions)
	return gotExact == wantExact && 100*distance <= instructionSlack*wantInstructions
}

type countsRow struct {
	packet, hook string
	work
}

func countsTable(rows []countsRow) string {
	const format = "%-44v %-11v %5v %6v %7v %6v %8v %8v %13v\n"
	var table strings.Builder
	fmt.Fprintf(&table, format, "packet", "hook", "hash", "array", "writes", "clock", "helpers", "atomics", "instructions")
	for _, r := range rows {
		fmt.Fprintf(&table, format, r.packet, r.hook, r.Hash, r.Array, r.Writes, r.Clock, r.Helpers, r.Atomics, r.Instructions)
	}
	return table.String()
}

// countedSite has two nodes with a task each. Clients enter at A, and all frontends lead to the task on B.
type countedSite struct {
	t       *testing.T
	meter   *meter
	a, b    *Dataplane
	rows    []countsRow
	counted map[string]bool // hooks
}

var (
	nodeA, nodeB = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	taskA, taskB = netip.MustParseAddr("10.128.0.4"), netip.MustParseAddr("10.128.0.5")
	nodeA6       = netip.MustParseAddr("2001:db8:1::1")
	serviceB     = netip.MustParseAddr("10.128.1.1")
	visitor      = netip.MustParseAddr("203.0.113.9")
	visitor6     = netip.MustParseAddr("2001:db8::9")
	banned       = netip.MustParseAddr("203.0.113.66")
	// A test run reads a packet's protocol from bytes 12 and 13. Without an Ethernet header, these begin the source.
	tunnelPeer = netip.MustParseAddr("8.0.0.1")
)

const (
	flagFIN, flagSYN, flagACK = 0x01, 0x02, 0x10
	publishedPort, taskPort   = 8080, 80
	passedUp                  = 0xffffffff // TC_ACT_UNSPEC
	shot                      = 2          // TC_ACT_SHOT
	droppedAtXDP              = 1          // XDP_DROP
)

func newCountedSite(t *testing.T) *countedSite {
	inLoopback(t)
	stayOnOneCPU(t)
	for _, addr := range []netip.Addr{nodeA, visitor, visitor6} {
		neighbour := &netlink.Neigh{LinkIndex: 1, IP: addr.AsSlice(), HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}, State: netlink.NUD_PERMANENT}
		if err := netlink.NeighSet(neighbour); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/all/forwarding", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	s := &countedSite{t: t, meter: newMeter(t), counted: map[string]bool{}}
	spec, err := prepareSpec(smallConfig.withDefaults(), 1)
	if err != nil {
		t.Fatal(err)
	}
	// The loader chooses these constants by the kernel. The counts are for those of Linux 6.1 to 7.2.
	for name, value := range map[string]bool{bpf.OrchVarKeepsMarks: true, bpf.OrchVarPeerKeepsMtu: false} {
		if err := spec.Variables[name].Set(value); err != nil {
			t.Fatal(err)
		}
	}
	s.meter.instrument(spec)
	s.a = loadedFrom(t, smallConfig.withDefaults(), spec.Copy(), countedPlan(nodeA))
	s.b = loadedFrom(t, smallConfig.withDefaults(), spec.Copy(), countedPlan(nodeB))
	return s
}

var countedPool6 = netip.MustParsePrefix("fd6f:7263:6800::/96")

func countedPlan(self netip.Addr) api.NetworkPlan {
	networks := []uint32{1}
	plan := api.NetworkPlan{
		Underlay: self, Pool: netip.MustParsePrefix(api.DefaultPool), Pool6: countedPool6,
		Members: []api.Member{{Node: "a", Addr: nodeA}, {Node: "b", Addr: nodeB}, {Node: "c", Addr: tunnelPeer}},
		Endpoints: []api.PlanEndpoint{
			{Addr: taskA, Node: nodeA, IfIndex: 1, Networks: networks, Outside: true},
			{Addr: taskB, Node: nodeB, IfIndex: 1, Networks: networks, Outside: true},
		},
		Frontends: []api.Frontend{{FrontendKey: api.FrontendKey{Addr: serviceB}, Networks: networks, Backends: []api.Backend{{Addr: taskB, Weight: 1}}}},
		Rules:     api.PlanRules{Blocked: []netip.Prefix{netip.PrefixFrom(banned, 32)}},
	}
	for _, key := range []api.FrontendKey{
		{Addr: nodeA, Port: publishedPort, Protocol: api.TCP},
		{Addr: nodeA, Port: publishedPort, Protocol: api.UDP},
		{Addr: nodeA6, Port: publishedPort, Protocol: api.TCP},
	} {
		plan.Frontends = append(plan.Frontends, api.Frontend{FrontendKey: key, Backends: []api.Backend{{Addr: taskB, Port: taskPort, Weight: 1}}})
	}
	return plan
}

// A hook is a program on a node, with the verdict that it must give.
type hook struct {
	name    string
	program *ebpf.Program
	verdict uint32
}

func atUplink(d *Dataplane) hook { return hook{"uplink_tc", d.pins.Programs.UplinkTc, redirected} }
func atXDP(d *Dataplane) hook    { return hook{"uplink_xdp", d.pins.Programs.UplinkXdp, transmitted} }
func atTask(d *Dataplane) hook   { return hook{"from_task", d.pins.Programs.FromTask, redirected} }

func (h hook) giving(verdict uint32) hook {
	h.verdict = verdict
	return h
}

// send runs a hook, and returns the frame that leaves it, without its Ethernet addresses.
func (s *countedSite) send(h hook, in []byte) []byte {
	s.t.Helper()
	verdict, out, err := h.program.Test(in)
	if err != nil || verdict != h.verdict {
		s.t.Fatalf("%s gives the verdict %d, want %d: %v", h.name, verdict, h.verdict, err)
	}
	clear(out[:etherAt])
	return out
}

// count adds the row for a frame. The frame is sent a few times before, which fills caches and establishes its flow.
func (s *countedSite) count(name string, h hook, in []byte) []byte {
	s.t.Helper()
	for range 3 {
		s.send(h, in)
	}
	s.meter.take()
	out := s.send(h, in)
	s.rows = append(s.rows, countsRow{name, h.name, s.meter.take()})
	s.counted[h.name] = true
	return out
}

// A conversation is a client's flow through a published port.
type conversation struct {
	proto               byte
	client, asked, task netip.AddrPort
	received            byte // bytes that the client acknowledges, by IPv4
}

func newConversation(proto byte, client netip.Addr, port uint16) conversation {
	asked, task := nodeA, taskB
	if client.Is6() {
		asked, task = nodeA6, api.Address6(countedPool6, taskB)
	}
	return conversation{
		proto: proto, client: netip.AddrPortFrom(client, port),
		asked: netip.AddrPortFrom(asked, publishedPort), task: netip.AddrPortFrom(task, taskPort),
	}
}

func (c conversation) request(flags byte) []byte {
	const endOfAck = 20 + 11
	packet := segment(c.proto, c.client, c.asked, flags)
	packet[endOfAck] += c.received // the programs verify no checksum of TCP
	return frame(packet)
}

func (c conversation) reply(flags byte) []byte {
	return frame(segment(c.proto, c.task, c.client, flags))
}

// roundTrip sends a request to the task, and a reply back.
func (s *countedSite) roundTrip(c conversation, request, reply byte) {
	s.t.Helper()
	s.send(atUplink(s.b), s.send(atUplink(s.a), c.request(request)))
	s.send(atUplink(s.a), s.send(atTask(s.b), c.reply(reply)))
}

func (s *countedSite) countPublishedPorts() {
	for _, kind := range []struct {
		name string
		conversation
	}{
		{"TCP", newConversation(protoTCP, visitor, 40000)},
		{"UDP", newConversation(protoUDP, visitor, 40000)},
		{"TCP by IPv6", newConversation(protoTCP, visitor6, 40000)},
	} {
		s.roundTrip(kind.conversation, flagSYN, flagSYN|flagACK)
		s.meter.advance(2 * time.Second) // only a later tick establishes a flow of UDP
		s.roundTrip(kind.conversation, flagACK, flagACK)
		there := s.count(kind.name+", A: client to overlay", atUplink(s.a), kind.request(flagACK))
		s.count(kind.name+", B: overlay to task", atUplink(s.b), there)
		back := s.count(kind.name+", B: reply to overlay", atTask(s.b), kind.reply(flagACK))
		s.count(kind.name+", A: overlay to client", atUplink(s.a), back)
		if kind.client.Addr().Is4() { // XDP passes IPv6 up to TC
			s.count(kind.name+", A: client to overlay", atXDP(s.a), kind.request(flagACK))
			s.count(kind.name+", A: overlay to client", atXDP(s.a), back)
		}
	}

	whole := newConversation(protoTCP, visitor, 40001)
	s.roundTrip(whole, flagSYN, flagSYN|flagACK)
	s.roundTrip(whole, flagACK, flagACK)
	whole.received = 5
	s.roundTrip(whole, flagACK|flagFIN, flagACK|flagFIN)
	s.rows = append(s.rows, countsRow{"TCP, A and B: a connection of 6 packets", "all four", s.meter.take()})

	refused := newConversation(protoTCP, banned, 40000).request(flagSYN)
	s.count("a blocked client", atUplink(s.a).giving(shot), refused)
	s.count("a blocked client", atXDP(s.a).giving(droppedAtXDP), refused)
}

func tcpFrame(from netip.Addr, fromPort uint16, to netip.Addr, toPort uint16, flags byte) []byte {
	return frame(segment(protoTCP, netip.AddrPortFrom(from, fromPort), netip.AddrPortFrom(to, toPort), flags))
}

func (s *countedSite) countTasks() {
	direct := s.count("task to task, out", atTask(s.a), tcpFrame(taskA, 40002, taskB, taskPort, flagACK))
	s.count("task to task, in", atUplink(s.b), direct)

	decrypted := slices.Clone(direct[ipAt:])
	copy(decrypted[12:], tunnelPeer.AsSlice())
	s.count("task to task, in by WireGuard", hook{"from_tunnel", s.b.pins.Programs.FromTunnel, redirected}, decrypted)

	s.send(atUplink(s.b), s.send(atTask(s.a), tcpFrame(taskA, 40003, serviceB, taskPort, flagSYN)))
	balanced := s.count("task to virtual IP, out", atTask(s.a), tcpFrame(taskA, 40003, serviceB, taskPort, flagACK))
	arrived := s.count("task to virtual IP, in", atUplink(s.b), balanced)
	callerPort := binary.BigEndian.Uint16(arrived[ipAt+20:])
	back := s.count("task to virtual IP, reply out", atTask(s.b), tcpFrame(taskB, taskPort, taskA, callerPort, flagACK))
	s.count("task to virtual IP, reply in", atUplink(s.a), back)

	s.count("task to outside", atTask(s.a).giving(passedUp), tcpFrame(taskA, 40004, visitor, 443, flagACK))
}

// countOthers counts packets that are not the cluster's, but pass its hooks.
func (s *countedSite) countOthers() {
	const passedAtXDP = 2 // XDP_PASS
	ssh := tcpFrame(visitor, 40005, nodeA, 22, flagACK)
	s.count("the node's own", atUplink(s.a).giving(passedUp), ssh)
	s.count("the node's own", atXDP(s.a).giving(passedAtXDP), ssh)
	loopback := netip.MustParseAddr("127.0.0.1")
	s.count("the node's own", hook{"from_node", s.a.pins.Programs.FromNode, passedUp}, tcpFrame(loopback, 40006, loopback, 5432, flagACK))
}

// countMergeDevice counts a reply that has lost its tunnel marks: see bpf/unmark.h.
func (s *countedSite) countMergeDevice() {
	const secret = 0x1122334455667702
	perCPU := slices.Repeat([]bpf.OrchUnmarking{{Secret: secret}}, ebpf.MustPossibleCPU())
	if err := s.a.maps[bpf.OrchMapUnmarking].Put(uint32(0), perCPU); err != nil {
		s.t.Fatal(err)
	}
	reply := tcpFrame(nodeA, publishedPort, visitor, 40000, flagACK)
	copy(reply, append(binary.NativeEndian.AppendUint64(nil, secret), taskB.AsSlice()...))
	s.count("TCP, A: merge device to client", hook{"from_merge", s.a.pins.Programs.FromMerge, redirected}, reply)
}
