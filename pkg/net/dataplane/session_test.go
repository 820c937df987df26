package dataplane

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// An expired session makes room for another flow with the same key, even before the sweep. The
// task's answers then belong to the new flow.
func TestIdleSessionMakesRoom(t *testing.T) {
	need.BPF(t)
	addr := netip.MustParseAddr
	a, client, task := addr("192.0.2.1"), addr("203.0.113.9"), addr("10.128.0.5")
	d := loadedFor(t, api.NetworkPlan{
		Underlay: a, Pool: netip.MustParsePrefix(api.DefaultPool),
		Members:   []api.Member{{Node: "a", Addr: a}},
		Endpoints: []api.PlanEndpoint{{Addr: task, Node: a, IfIndex: 1, Networks: []uint32{1}}},
		Frontends: []api.Frontend{{
			FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: 8080, Protocol: api.UDP},
			Backends:    []api.Backend{{Addr: task, Port: 80, Weight: 1}},
		}},
	})
	now, err := nowTicks()
	if err != nil {
		t.Fatal(err)
	}
	key := bpf.OrchSessionKey{Client: be32(client), Backend: be32(task), ClientPort: be16(51000), BackendPort: be16(80), Proto: 17}
	idle := bpf.OrchSession{Client: be32(client), ClientPort: be16(51000), Dest: be32(addr("192.0.2.7")), DestPort: be16(8080),
		Via: be32(a), Seen: now - 1 - ticksOf(d.cfg.UDPIdle)}
	if err := d.maps[bpf.OrchMapUdpSessions].Put(key, idle); err != nil {
		t.Fatal(err)
	}
	datagram := slices.Concat([]byte{0x45, 0, 0, 32, 0, 1, 0x40, 0, 64, 17, 0, 0}, client.AsSlice(), a.AsSlice(), make([]byte, 12))
	binary.BigEndian.PutUint16(datagram[20:], 51000)
	binary.BigEndian.PutUint16(datagram[22:], 8080)
	binary.BigEndian.PutUint16(datagram[24:], 12)
	if _, _, err := d.pins.Programs.UplinkTc.Test(slices.Concat(make([]byte, 12), []byte{8, 0}, datagram)); err != nil {
		t.Fatal(err)
	}
	var s bpf.OrchSession
	if err := d.maps[bpf.OrchMapUdpSessions].Lookup(key, &s); err != nil || s.Dest != be32(a) {
		t.Errorf("the new session: %+v, %v", s, err)
	}
	if err := d.maps[bpf.OrchMapUdpBriefSessions].Lookup(key, &s); !errors.Is(err, ebpf.ErrKeyNotExist) {
		t.Errorf("the key has a second session: %+v, %v", s, err)
	}
}

// A client's reset counts only if it has the right sequence number, which the task's kernel
// knows. So a task that sends after a long silence still reaches its client. A reset by the
// task itself ends the session.
func TestTaskSpeaksAfterAReset(t *testing.T) {
	need.BPF(t)
	addr := netip.MustParseAddr
	a, client, task := addr("192.0.2.1"), addr("203.0.113.9"), addr("10.128.0.5")
	d := loadedFor(t, api.NetworkPlan{
		Underlay: a, Pool: netip.MustParsePrefix(api.DefaultPool),
		Members:   []api.Member{{Node: "a", Addr: a}},
		Endpoints: []api.PlanEndpoint{{Addr: task, Node: a, IfIndex: 1, Networks: []uint32{1}, Outside: true}},
	})
	now, err := nowTicks()
	if err != nil {
		t.Fatal(err)
	}
	key := bpf.OrchSessionKey{Client: be32(client), Backend: be32(task), ClientPort: be16(51000), BackendPort: be16(80), Proto: 6}
	packet := slices.Concat([]byte{0x45, 0, 0, 40, 0, 1, 0x40, 0, 64, 6, 0, 0}, task.AsSlice(), client.AsSlice(), make([]byte, 20))
	binary.BigEndian.PutUint16(packet[20:], 80)
	binary.BigEndian.PutUint16(packet[22:], 51000)
	packet[32], packet[33] = 5<<4, 0x10 // length, ACK
	const byClient, byBackend = bpf.OrchSeenSEEN_RST_CLIENT, bpf.OrchSeenSEEN_RST_BACKEND
	for flags, want := range map[bpf.OrchSeen]netip.Addr{
		byClient: a, byBackend: task, byClient | byBackend: task,
		byClient | bpf.OrchSeenSEEN_FIN_BACKEND: task,
	} {
		flags |= bpf.OrchSeenSEEN_ESTABLISHED
		s := bpf.OrchSession{Client: be32(client), ClientPort: be16(51000), Dest: be32(a), DestPort: be16(8080),
			Via: be32(a), Seen: now - 10*ticksTCPClosed, Flags: flags}
		if err := d.maps[bpf.OrchMapBriefSessions].Put(key, s); err != nil {
			t.Fatal(err)
		}
		_, out, err := d.pins.Programs.FromTask.Test(slices.Concat(make([]byte, 12), []byte{8, 0}, packet))
		if err != nil {
			t.Fatal(err)
		}
		if from, _ := netip.AddrFromSlice(out[26:30]); from != want {
			t.Errorf("with flags %b the packet has the source %s, want %s", flags, from, want)
		}
	}
}

// A task sends a datagram outside from a source port with the number of a published port. The
// answer goes to netfilter, which knows the task, but not for longer than netfilter remembers
// it. Before and after that, the same address can be a client.
func TestAnswerOfAMasqueradedDatagram(t *testing.T) {
	need.BPF(t)
	addr := netip.MustParseAddr
	a, b, outside, backend, caller := addr("192.0.2.1"), addr("192.0.2.2"), addr("203.0.113.9"), addr("10.128.0.5"), addr("10.128.0.6")
	const passed = 0xffffffff // TC_ACT_UNSPEC
	asked, answered := netip.AddrPortFrom(outside, 5060), netip.AddrPortFrom(a, 8080)
	request := frame(segment(protoUDP, netip.AddrPortFrom(caller, 8080), asked, 0))
	answer := frame(segment(protoUDP, asked, answered, 0))
	sent := bpf.OrchFlowKey{Client: be32(outside), ClientPort: be16(5060), DestPort: be16(8080), Proto: protoUDP}
	for _, published := range []netip.Addr{netip.IPv4Unspecified(), a} {
		d := loadedFor(t, api.NetworkPlan{
			Underlay: a, Pool: netip.MustParsePrefix(api.DefaultPool),
			Members: []api.Member{{Node: "a", Addr: a}, {Node: "b", Addr: b}},
			Endpoints: []api.PlanEndpoint{
				{Addr: backend, Node: b, Networks: []uint32{1}},
				{Addr: caller, Node: a, IfIndex: 1, Networks: []uint32{1}, Outside: true},
			},
			Frontends: []api.Frontend{{
				FrontendKey: api.FrontendKey{Addr: published, Port: 8080, Protocol: api.UDP},
				Backends:    []api.Backend{{Addr: backend, Port: 80, Weight: 1}},
			}},
		})
		now, err := nowTicks()
		if err != nil {
			t.Fatal(err)
		}
		isPassed := func(program interface {
			Test([]byte) (uint32, []byte, error)
		}, packet []byte, want bool, what string) {
			t.Helper()
			if got, _, err := program.Test(packet); err != nil || (got == passed) != want {
				t.Errorf("published on %s, %s: verdict %#x, left to the kernel: want %t: %v", published, what, got, want, err)
			}
		}
		idle := func(ticks uint32) {
			t.Helper()
			if err := d.maps[bpf.OrchMapUdpBriefFlows].Put(sent, bpf.OrchFlow{Seen: now - ticks}); err != nil {
				t.Fatal(err)
			}
		}
		isPassed(d.pins.Programs.FromTask, request, true, "the request")
		isPassed(d.pins.Programs.UplinkTc, answer, true, "the answer")
		idle(20)
		isPassed(d.pins.Programs.UplinkTc, answer, true, "one that comes late")
		idle(40)
		isPassed(d.pins.Programs.UplinkTc, answer, false, "one that comes too late, and so a client's")
		isPassed(d.pins.Programs.FromTask, request, true, "a request to a client")
		isPassed(d.pins.Programs.UplinkTc, answer, false, "what that client sends next")
	}
}
