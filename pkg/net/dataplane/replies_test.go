package dataplane_test

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	releases "github.com/orch-dev/orch/tests/released"
)

// listenUDP opens a UDP port of a task until the test ends.
func (k *task) listenUDP(port int) (server *net.UDPConn) {
	k.t.Helper()
	k.must(func() (err error) {
		server, err = net.ListenUDP("udp", &net.UDPAddr{Port: port})
		return err
	})
	k.t.Cleanup(func() { server.Close() })
	return server
}

// call sends datagrams to a server. reply sends one of a length back, and waits for it.
func (c *cluster) call(to netip.AddrPort, server *net.UDPConn, datagrams int) (reply func(length int)) {
	c.t.Helper()
	check := func(_ int, err error) {
		c.t.Helper()
		if err != nil {
			c.t.Fatalf("%s: %v; verdicts %v", to, err, nonZero(c.nodes[0]))
		}
	}
	client, err := c.client.datagrams(to)
	check(0, err)
	c.t.Cleanup(func() { client.Close() })
	var from netip.AddrPort
	for range datagrams {
		check(client.Write([]byte("hello")))
		server.SetReadDeadline(time.Now().Add(patience))
		_, from, err = server.ReadFromUDPAddrPort(make([]byte, 10))
		check(0, err)
	}
	return func(length int) {
		c.t.Helper()
		check(server.WriteToUDPAddrPort(make([]byte, length), from))
		client.SetReadDeadline(time.Now().Add(patience))
		check(client.Read(make([]byte, length)))
	}
}

// The task's node counts its replies. The next task does not inherit the numbers.
func testReplies(t *testing.T, c *cluster) {
	const port = 86
	// A task of the earlier tests could answer a late segment of their connections, which would be counted too.
	name, addr := "replier", "10.128.0.21"
	if c.dsr {
		name, addr = "replier-dsr", "10.128.0.22"
	}
	web, usual := c.addTask(c.nodes[1], name, addr), c.web
	c.web = append(slices.Clone(usual), web)
	defer func() {
		c.web = usual
		c.apply()
	}()
	backend := api.Backend{Addr: web.addr, Port: port, Weight: 1}
	without := c.plan(web.node)
	without.Endpoints = slices.DeleteFunc(without.Endpoints, func(e api.PlanEndpoint) bool { return e.Addr == web.addr })
	server := web.listenUDP(port)
	want := []dataplane.ReplyStats{{Service: "web", Addr: web.addr, Counter: dataplane.Counter{Packets: 2, Bytes: 1028 + 548}}}
	for range 2 {
		web.node.apply(without)
		web.node.sweep()
		c.apply(backend)
		c.call(c.nodes[0].published(), server, 1)(1000)
		c.call(c.nodes[0].published6(), server, 1)(500)
		got := web.node.stats().Replies
		if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if got := c.nodes[0].stats().Replies; got != nil {
			t.Errorf("the ingress node counts %+v", got)
		}
	}
}

// The ingress node knows the open and the reset connections of each backend.
func testOpenAndReset(t *testing.T, c *cluster) {
	entry := c.nodes[0]
	c.apply()
	entry.sweep()
	c.apply(c.backends(2)...)
	c.bothEnds(entry.published())
	c.bothEnds(entry.published6())
	client, server := c.bothEnds(entry.published())
	abort(t, server, client)
	entry.sweep()
	got := make(map[api.Protocol][2]uint64)
	for _, b := range entry.stats().Backends {
		got[b.Frontend.Protocol] = [2]uint64{b.Open, b.Resets}
	}
	if diff := cmp.Diff(map[api.Protocol][2]uint64{api.TCP: {2, 1}, api.UDP: {}, "": {}}, got); diff != "" {
		t.Errorf("open and reset (-want +got):\n%s", diff)
	}
}

// With so many possible CPUs, no id has a place in the per-CPU arrays. The counters work all the same.
func TestCountersOfHighIDs(t *testing.T) {
	defer dataplane.UsePossibleCPUs(1 << 17)()
	newCluster(t, dataplane.ModeTC).run([]clusterTest{{"replies", testReplies}, {"handshakes and pairs", testHandshakesAndPairs}})
}

// After an upgrade from the last release, a task still reaches its silent clients.
func TestDatagramsSurviveTheUpgrade(t *testing.T) {
	const port = 86
	c := newCluster(t, dataplane.ModeTC)
	restore := dataplane.UseSpec(func() (*ebpf.CollectionSpec, error) {
		return ebpf.LoadCollectionSpec("testdata/released-" + releases.Last + ".o")
	})
	defer restore()
	backend := api.Backend{Addr: c.web[1].addr, Port: port, Weight: 1}
	restart := func() {
		for _, n := range c.nodes[:2] {
			n.must(n.dp.Close)
			n.open()
		}
		c.apply(backend)
	}
	restart()
	server := c.web[1].listenUDP(port)
	var replies []func(int)
	for _, to := range []netip.AddrPort{c.nodes[0].published(), c.nodes[0].published6()} {
		replies = append(replies, c.call(to, server, 1), c.call(to, server, 2)) // a new session, and an established one
	}
	restore()
	restart()
	for _, reply := range replies {
		reply(10)
	}
	for _, n := range c.nodes[:2] {
		got, err := n.dp.Entries()
		if err != nil {
			t.Fatal(err)
		}
		var tcp, udp int
		for _, name := range []string{"flows", "flows6", "sessions", "sessions6"} {
			tcp, udp = tcp+got[name]+got["brief_"+name], udp+got["udp_"+name]+got["udp_brief_"+name]
		}
		if tcp != 0 || udp != len(replies) {
			t.Errorf("%s has %v, want %d entries, all in the maps of UDP", n.name, got, len(replies))
		}
	}
}
