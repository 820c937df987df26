package dataplane_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/wireguard"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// Nodes with public addresses take the steps that the leader's planner gives them, while clients call.
func TestEncryptedPairs(t *testing.T) {
	needFabric(t)
	if lacks := wireguard.Lacks(); lacks != "" {
		t.Skip(lacks)
	}
	// With an MTU of 1350, WireGuard leaves less room than IPv6 needs.
	for mode, mtu := range map[dataplane.Mode]int{dataplane.ModeXDP: 1500, dataplane.ModeTC: 1350} {
		t.Run(string(mode), func(t *testing.T) {
			newPublicCluster(t, mode, mtu).run([]clusterTest{
				{"pairs begin encrypted", testPairsBegin},
				{"pairs switch under requests", testPairsSwitch},
			})
		})
	}
}

// newPublicCluster returns a cluster whose nodes have addresses of a range for documentation, which count as public.
func newPublicCluster(t *testing.T, mode dataplane.Mode, mtu int) *cluster {
	subnet, client := underlay, clientAddr
	t.Cleanup(func() { underlay, clientAddr = subnet, client })
	underlay, clientAddr = netip.MustParsePrefix("192.0.2.0/24"), netip.MustParseAddr("192.0.2.100")
	return newClusterOf(t, mode, mtu)
}

// pairCluster has the state of a cluster without encrypted networks. Its published port leads to web2.
type pairCluster struct {
	*encryptedCluster
	state *api.Snapshot
}

// newPairCluster admits the nodes as a leader does. With upgraded, they are members already.
func newPairCluster(t *testing.T, c *cluster, upgraded bool) *pairCluster {
	p := &pairCluster{newEncryptedCluster(t, c), &api.Snapshot{Cluster: &api.Cluster{}}}
	for _, n := range c.nodes {
		joining := &api.Node{ID: api.NodeID(n.name), Hostname: n.addr.String(), Addr: n.addr, State: api.NodeReady, Info: api.NodeInfo{}.WithProtocol()}
		if !upgraded {
			p.commit(network.AdmitToPairs(p.state, joining))
		}
		p.commit([]api.Change{{Node: joining}}, nil)
	}
	return p
}

func (p *pairCluster) commit(changes []api.Change, err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
	p.state = p.state.With(changes)
}

// follow makes a node apply the state and report, as its daemon does.
func (p *pairCluster) follow(n *node) {
	p.t.Helper()
	plan, planned := p.plan(n, p.backends(2)...), network.Plan(p.state, api.NodeID(n.name), nil, nil)
	plan.Members, plan.Tunnels = planned.Members, planned.Tunnels
	n.must(func() (err error) {
		plan.Tunnels.Devices, err = p.tunnels[n].Apply(plan)
		return err
	})
	n.apply(plan)

	report := &api.Encryption{Steps: plan.Tunnels.Steps}
	var trials []wireguard.Trial
	n.must(func() (err error) { report.Keys, err = p.tunnels[n].Keys(); return err })
	n.must(func() (err error) { trials, err = p.tunnels[n].Trials(time.Now()); return err })
	for _, trial := range trials {
		n.must(func() (err error) {
			trial.LosesFragments, err = dataplane.ProbeFragments(n.addr, n.port, trial.Device, trial.Untried)
			return err
		})
		report.Trials = append(report.Trials, trial.TunnelTrial)
	}
	next := *p.state.Nodes[plan.Node]
	next.Info.Encryption = report
	p.commit([]api.Change{{Node: &next}}, nil)
}

// settle lets the nodes and the planner take turns, until the obstacle has some words; "": until there is none. It
// calls between after each node's turn, when the nodes may be at different steps.
func (p *pairCluster) settle(words string, between func()) {
	p.t.Helper()
	for deadline := time.Now().Add(20 * patience); ; {
		for _, n := range p.nodes {
			p.follow(n)
			between()
		}
		held := network.PairObstacle(p.state)
		p.t.Logf("steps %+v, obstacle: %v", network.PairEncryptionOf(p.state).Steps, held)
		if (words == "" && held == nil) || (words != "" && held != nil && strings.Contains(held.Why, words)) {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("the obstacle is %v, want %q; verdicts %v and %v", held, words, nonZero(p.nodes[0]), nonZero(p.nodes[1]))
		}
		p.commit(network.PlanPairs(p.state), nil)
	}
}

const cookie = "Cookie: session=not for others"

// A node's first packets to a new member are encrypted, or dropped.
func testPairsBegin(t *testing.T, c *cluster) {
	n1, n2, web2 := c.nodes[0], c.nodes[1], c.web[1]
	wire := n2.capture(cookie)
	defer wire.stop()
	p := newPairCluster(t, c, false)
	p.follow(n1)
	c.caller.refused(web2.app(), syscall.EHOSTUNREACH) // n2 has no key yet
	n1.wantDrop("not-encrypted")
	for range 2 { // the second turn has all keys
		p.settle("", func() {})
	}
	calls := p.call()
	calls.awaitSome()
	calls.stop()
	if got := wire.seen(n1); got != 0 {
		t.Errorf("%d frames on the underlay contain the cookie", got)
	}
	n2.dropsOne("in-clear", func() {
		if err := n1.sendUDP(netip.AddrPortFrom(n2.addr, api.OverlayPort), direct(c.caller, web2)); err != nil {
			t.Error(err)
		}
	})
	n1.wantProbe(n2, c.mtu) // of `orch doctor`, in clear

	c.dsr = true
	defer func() { c.dsr = false }()
	p.settle("", func() {})
	u, err := c.client.datagrams(n1.published())
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	c.wantWay(true, func() {
		if _, _, err := exchange(u, 100); err != nil {
			t.Error(err)
		}
	}, "between encrypted nodes")
}

// An upgraded cluster waits while a firewall drops fragments, and then encrypts. Neither that nor the way back loses a
// request or a datagram. The tasks' routes stay as they are, and the client gets no ICMP error.
func testPairsSwitch(t *testing.T, c *cluster) {
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	c.apply(c.backends(2)...)
	c.client.nft(`table inet deaf { chain in { type filter hook input priority 0; icmp type destination-unreachable drop; icmpv6 type packet-too-big drop; }; }`)
	defer c.client.nft("delete table inet deaf")
	wire := n2.capture(cookie)
	defer wire.stop()
	p := newPairCluster(t, c, true)
	calls := p.call()
	defer calls.stop()
	wantReadable := func(want bool, when string) {
		t.Helper()
		calls.awaitSome()
		before := wire.seen(n1)
		calls.awaitSome()
		if got := wire.seen(n1) - before; (got > 0) != want {
			t.Errorf("%s: %d frames on the underlay contain the cookie", when, got)
		}
	}
	wantReadable(true, "after the upgrade")

	n3.nft(`table ip whole { chain in { type filter hook prerouting priority -500; ip frag-off & 0x1fff != 0 drop; }; }`)
	p.settle("do not reach "+n3.addr.String(), calls.awaitSome)
	if changes := network.PlanPairs(p.state); len(changes) > 0 {
		t.Errorf("the pairs go on without fragments: %s", changes[0].Record.Value)
	}
	n3.nft("delete table ip whole")
	p.settle("", calls.awaitSome)
	wantReadable(false, "after the switch")

	p.commit(network.SetPairMode(p.state, api.EncryptionOff))
	p.settle("", calls.awaitSome)
	wantReadable(true, "with encryption off")
	for _, n := range c.nodes {
		if keys := p.state.Nodes[api.NodeID(n.name)].Info.Encryption.Keys; len(keys) > 0 {
			t.Errorf("%s keeps a device", n.name)
		}
		for _, reason := range []string{"in-clear", "not-encrypted"} {
			if got := n.drops(reason) - calls.dropsBefore[n.name+reason]; got > 0 {
				t.Errorf("%s has dropped %d packets for %q", n.name, got, reason)
			}
		}
	}
}

// callPause leaves an emulated machine time for the nodes' steps.
const callPause = 300 * time.Millisecond

// calls are clients that call web2 again and again, with packets of the overlay's full size. The first failure ends a client.
type calls struct {
	*cluster
	answered    []*atomic.Int64 // by client
	dropsBefore map[string]uint64
	stopping    atomic.Bool
	clients     sync.WaitGroup
}

func (p *pairCluster) call() *calls {
	c := &calls{cluster: p.cluster, dropsBefore: map[string]uint64{}}
	for _, n := range c.nodes {
		for _, reason := range []string{"in-clear", "not-encrypted"} {
			c.dropsBefore[n.name+reason] = n.drops(reason)
		}
	}
	n1, web2 := c.nodes[0], c.web[1]
	for _, way := range []struct {
		from *space
		to   netip.AddrPort
	}{
		{c.client, n1.published()}, {c.client, n1.published6()},
		{c.caller.space, virtual(appPort)}, {c.caller.space, netip.AddrPortFrom(inner6(web2.addr), appPort)},
	} {
		kept, u := c.open(way.from.dial(way.to)), c.open(way.from.datagrams(way.to))
		c.repeat(fmt.Sprint("a kept connection to ", way.to), func() error { return echoCookies(kept) })
		c.repeat(fmt.Sprint("a datagram to ", way.to), func() error { return echoDatagram(u, c.mtu-api.OverlayOverhead) })
	}
	c.repeat("a new connection", func() error {
		conn, err := c.client.dial(n1.published())
		if err != nil {
			return err
		}
		defer conn.Close()
		return echoCookies(conn)
	})
	return c
}

func (c *calls) open(conn net.Conn, err error) net.Conn {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

func (c *calls) repeat(what string, call func() error) {
	t, answered := c.t, new(atomic.Int64)
	c.answered = append(c.answered, answered)
	c.clients.Go(func() {
		for ; !c.stopping.Load(); time.Sleep(callPause) {
			if err := call(); err != nil {
				t.Errorf("%s, after %d answers: %v", what, answered.Load(), err)
				return
			}
			answered.Add(1)
		}
	})
}

// awaitSome returns when each client has begun and ended a call.
func (c *calls) awaitSome() {
	c.t.Helper()
	var before []int64
	for _, answered := range c.answered {
		before = append(before, answered.Load())
	}
	for i, answered := range c.answered {
		for answered.Load() < before[i]+2 && !c.t.Failed() { // each call has a deadline
			time.Sleep(callPause / 3)
		}
	}
	if c.t.Failed() {
		c.t.Fatalf("verdicts %v and %v", nonZero(c.nodes[0]), nonZero(c.nodes[1]))
	}
}

func (c *calls) stop() {
	c.stopping.Store(true)
	c.clients.Wait()
	var sum int64
	for _, answered := range c.answered {
		sum += answered.Load()
	}
	c.t.Logf("%d calls were answered", sum)
}

// echoCookies sends and receives several full segments.
func echoCookies(conn net.Conn) error {
	text := strings.Repeat(cookie, 150)
	conn.SetDeadline(time.Now().Add(patience))
	got, err := ask(conn, "echo "+text)
	if err == nil && got != text {
		return fmt.Errorf("the echo has %d of %d bytes", len(got), len(text))
	}
	return err
}

// echoDatagram sends one IP packet of a size, and waits for the answer. It does not repeat the packet.
func echoDatagram(u net.Conn, size int) error {
	headers := 20 + 8
	if u.RemoteAddr().(*net.UDPAddr).IP.To4() == nil {
		headers = 40 + 8
	}
	payload := make([]byte, size-headers)
	u.SetDeadline(time.Now().Add(patience))
	if _, err := u.Write(payload); err != nil {
		return err
	}
	_, err := u.Read(payload)
	return err
}
