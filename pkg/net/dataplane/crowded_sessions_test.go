package dataplane

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// crowd is a node on which one task gets many short UDP exchanges. Another task serves port 8080.
type crowd struct {
	*Dataplane
	t                  *testing.T
	node, client, task netip.Addr
	lastPort           uint16 // of the exchanges
}

func newCrowd(t *testing.T) *crowd {
	need.BPF(t)
	addr := netip.MustParseAddr
	c := &crowd{t: t, node: addr("192.0.2.1"), client: addr("203.0.113.9"), task: addr("10.128.0.5"), lastPort: 1024}
	busy := addr("10.128.0.6")
	publish := func(port uint16, protocol api.Protocol, task netip.Addr) api.Frontend {
		return api.Frontend{
			FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: port, Protocol: protocol},
			Backends:    []api.Backend{{Addr: task, Port: 80, Weight: 1}},
		}
	}
	c.Dataplane = loadedFor(t, api.NetworkPlan{
		Underlay: c.node, Pool: netip.MustParsePrefix(api.DefaultPool),
		Members: []api.Member{{Node: "a", Addr: c.node}},
		Endpoints: []api.PlanEndpoint{
			{Addr: c.task, Node: c.node, IfIndex: 1, Networks: []uint32{1}, Outside: true},
			{Addr: busy, Node: c.node, IfIndex: 2, Networks: []uint32{2}},
		},
		Frontends: []api.Frontend{publish(8080, api.TCP, c.task), publish(8080, api.UDP, c.task), publish(53, api.UDP, busy)},
	})
	return c
}

func (c *crowd) run(program *ebpf.Program, proto byte, from, to netip.AddrPort, flags byte) []byte {
	c.t.Helper()
	_, out, err := program.Test(frame(segment(proto, from, to, flags)))
	if err != nil {
		c.t.Fatal(err)
	}
	return out
}

// exchanges sends two datagrams each from as many ports as the node has room for connections.
func (c *crowd) exchanges() {
	for range c.cfg.MaxSessions {
		c.lastPort++
		for range 2 {
			c.run(c.pins.Programs.UplinkTc, protoUDP, netip.AddrPortFrom(c.client, c.lastPort), netip.AddrPortFrom(c.node, 53), 0)
		}
	}
}

func (c *crowd) send(proto, flags byte) {
	c.run(c.pins.Programs.UplinkTc, proto, netip.AddrPortFrom(c.client, 51000), netip.AddrPortFrom(c.node, 8080), flags)
}

func (c *crowd) wantTranslated(proto, flags byte, what string) {
	c.t.Helper()
	out := c.run(c.pins.Programs.FromTask, proto, netip.AddrPortFrom(c.task, 80), netip.AddrPortFrom(c.client, 51000), flags)
	if from := netip.AddrFrom4([4]byte(out[26:30])); from != c.node {
		c.t.Fatalf("%s has the source %s, want %s", what, from, c.node)
	}
}

// Short UDP exchanges of one service do not cost another service's connection its replies, from the first to the last.
func TestDatagramsDisplaceNoConnection(t *testing.T) {
	const fin, syn, ack = 0x01, 0x02, 0x10
	c := newCrowd(t)
	c.exchanges()
	c.send(protoTCP, syn)
	c.exchanges()
	c.wantTranslated(protoTCP, syn|ack, "a slow handshake's reply")
	c.send(protoTCP, ack)
	c.exchanges()
	c.wantTranslated(protoTCP, ack, "a slow response")
	c.send(protoTCP, fin|ack)
	c.wantTranslated(protoTCP, fin|ack, "the FIN")
	c.exchanges()
	c.wantTranslated(protoTCP, fin|ack, "the retransmitted FIN")
}

// Nor do they displace another service's UDP stream, however quiet it is.
func TestDatagramsDisplaceNoStream(t *testing.T) {
	c := newCrowd(t)
	c.exchanges()
	c.send(protoUDP, 0)
	c.exchanges()
	c.wantTranslated(protoUDP, 0, "a late datagram")
}

// A task that has used up its allowance still gets lasting sessions for its streams.
func TestStreamOfABusyTask(t *testing.T) {
	c := newCrowd(t)
	now, err := nowTicks()
	if err != nil {
		t.Fatal(err)
	}
	key := bpf.OrchSessionKey{Client: be32(c.client), Backend: be32(c.task), ClientPort: be16(51000), BackendPort: be16(80), Proto: protoUDP}
	earlier := bpf.OrchSession{Client: key.Client, ClientPort: key.ClientPort, Dest: be32(c.node), DestPort: be16(8080), Via: be32(c.node), Seen: now - 2}
	if err := c.maps[bpf.OrchMapUdpBriefSessions].Put(key, earlier); err != nil {
		t.Fatal(err)
	}
	c.run(c.pins.Programs.UplinkTc, protoUDP, netip.AddrPortFrom(c.client, 51001), netip.AddrPortFrom(c.node, 8080), 0) // the allowance is 1
	c.send(protoUDP, 0)
	c.exchanges()
	c.wantTranslated(protoUDP, 0, "a late datagram")
}

// Many busy tasks together get no more than the node's allowance, and a quiet task still gets its session.
func TestAllowanceOfTheNode(t *testing.T) {
	const tasks, ownAllowance, nodeAllowance = 20, 24, 8 * 24 // at the default sizes
	need.BPF(t)
	addr := netip.MustParseAddr
	c := &crowd{t: t, node: addr("192.0.2.1"), client: addr("203.0.113.9")}
	plan := api.NetworkPlan{Underlay: c.node, Pool: netip.MustParsePrefix(api.DefaultPool), Members: []api.Member{{Node: "a", Addr: c.node}}}
	for i := range byte(tasks) {
		task := netip.AddrFrom4([4]byte{10, 128, 1, 1 + i})
		plan.Endpoints = append(plan.Endpoints, api.PlanEndpoint{Addr: task, Node: c.node, IfIndex: 1 + int(i)})
		plan.Frontends = append(plan.Frontends, api.Frontend{
			FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: 100 + uint16(i), Protocol: api.UDP},
			Backends:    []api.Backend{{Addr: task, Port: 80, Weight: 1}},
		})
	}
	c.Dataplane = loadedWith(t, Config{}, plan)
	first, err := nowTicks()
	for port := range uint16(tasks * ownAllowance) {
		c.run(c.pins.Programs.UplinkTc, protoUDP, netip.AddrPortFrom(c.client, 1024+port), netip.AddrPortFrom(c.node, 100+port/ownAllowance), 0)
	}
	last, lastErr := nowTicks()
	sessions, readErr := entries[bpf.OrchSessionKey, bpf.OrchSession](c.maps[bpf.OrchMapUdpSessions])
	if err := errors.Join(err, lastErr, readErr); err != nil {
		t.Fatal(err)
	}
	served := make(map[uint32]bool)
	for key := range sessions {
		served[key.Backend] = true
	}
	if most := int(last-first+1) * (nodeAllowance + tasks); len(sessions) > most || len(served) != tasks {
		t.Errorf("%d lasting sessions of %d tasks, want at most %d, of all %d", len(sessions), len(served), most, tasks)
	}
}
