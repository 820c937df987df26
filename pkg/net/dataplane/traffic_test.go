package dataplane_test

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

func testBalance(t *testing.T, c *cluster) {
	c.apply() // clears the counters of backends
	c.apply(c.backends(1, 2, 3)...)
	const connections = 600
	var earlier uint64
	for _, n := range c.nodes {
		for _, f := range n.stats().Frontends {
			earlier += f.Flows
		}
	}
	for what, ask := range map[string]func(i int) (string, netip.AddrPort, error){
		"published": func(i int) (string, netip.AddrPort, error) { return c.client.who(c.nodes[i%3].published()) },
		"virtual":   func(int) (string, netip.AddrPort, error) { return c.caller.who(virtual(appPort)) },
	} {
		count := make(map[string]int)
		for i := range connections {
			name, _, err := ask(i)
			if err != nil {
				t.Fatal(err)
			}
			count[name]++
		}
		for _, w := range c.web {
			if n := count[w.name]; n < connections*25/100 || n > connections*42/100 {
				t.Errorf("%s: %s got %d of %d", what, w.name, n, connections)
			}
		}
		t.Log(what, count)
	}
	var flows, backendFlows uint64
	for _, n := range c.nodes {
		s := n.stats()
		for _, f := range s.Frontends {
			flows += f.Flows
		}
		for _, b := range s.Backends {
			backendFlows += b.Flows
		}
	}
	// On a slow machine, a client may repeat its SYN, and the repetition counts, too.
	const again = connections / 100
	if flows -= earlier; flows < 2*connections || flows > 2*connections+again || backendFlows != flows {
		t.Errorf("%d flows counted at frontends and %d at backends, want %d", flows, backendFlows, 2*connections)
	}
}

// bulk is the size of a transfer that takes some time.
func bulk(megabytes int64) int64 {
	if testing.Short() {
		megabytes /= 10 // for an emulated machine
	}
	return megabytes << 20
}

func testTransfers(t *testing.T, c *cluster) {
	bytes := bulk(20)
	for i, w := range c.web[:2] {
		c.apply(c.backends(i + 1)...)
		for _, way := range []struct {
			from *space
			to   netip.AddrPort
		}{
			{c.client, c.nodes[0].published()},
			{c.caller.space, virtual(appPort)},
			{c.caller.space, w.app()},
		} {
			start := time.Now()
			if err := way.from.download(way.to, bytes); err != nil {
				t.Errorf("%s from %s at %s: %v", way.from.name, way.to, w.name, err)
			}
			down := time.Since(start)
			if err := way.from.upload(way.to, bytes); err != nil {
				t.Errorf("%s to %s at %s: %v", way.from.name, way.to, w.name, err)
			}
			t.Logf("%s, %s at %s: %d bytes down in %v, up in %v", way.from.name, way.to, w.name, bytes, down, time.Since(start)-down)
		}
	}
}

// Datagrams of the client's full MTU, and longer ones that arrive in fragments.
func testLargeDatagrams(t *testing.T, c *cluster) {
	for i := range c.web[:2] {
		c.apply(c.backends(i + 1)...)
		c.client.forgetMTUs()
		for _, length := range []int{4000, 1400, 1472, 20000} { // the first before the client knows the MTU
			for _, way := range []struct {
				from *space
				to   netip.AddrPort
			}{
				{c.client, c.nodes[0].published()},
				{c.client, c.nodes[0].published6()},
				{c.caller.space, virtual(appPort)},
				{c.caller.space, netip.AddrPortFrom(inner6(virtualIP), appPort)},
			} {
				u, err := way.from.datagrams(way.to)
				if err != nil {
					t.Fatal(err)
				}
				name, _, err := exchange(u, length)
				if err != nil || name != c.web[i].name {
					t.Errorf("%s to %s: %q: %v; verdicts %v, %v", way.from.name, way.to, name, err, nonZero(c.nodes[0]), nonZero(c.nodes[i]))
				}
				u.Close()
			}
		}
	}
	if n := c.nodes[0].stats().Verdicts["answered-too-big"].Packets; n == 0 {
		t.Error("no ICMP fragmentation needed was sent")
	}
}

func testDraining(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	old, err := c.client.dial(c.nodes[0].published())
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	udp, err := c.client.datagrams(c.nodes[0].published())
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	if name, _, err := exchange(udp, 10); err != nil || name != "web2" {
		t.Fatalf("udp: %q, %v", name, err)
	}
	c.apply(append(draining(c.backends(2)), c.backends(3)...)...)
	for range 50 {
		if name, _, err := c.client.who(c.nodes[0].published()); err != nil || name != "web3" {
			t.Fatalf("a new flow went to %q, %v", name, err)
		}
	}
	if answer, err := ask(old, "echo still here"); err != nil || answer != "still here" {
		t.Errorf("the old flow: %q, %v", answer, err)
	}
	if name, _, err := exchange(udp, 10); err != nil || name != "web2" {
		t.Errorf("the old udp flow: %q, %v", name, err)
	}
	c.apply(c.backends(3)...)
	if name, _, err := exchange(udp, 10); err != nil || name != "web3" {
		t.Errorf("the udp flow after its backend was removed: %q, %v", name, err)
	}
}

func draining(backends []api.Backend) []api.Backend {
	for i := range backends {
		backends[i].Draining = true
	}
	return backends
}

// The daemon can stop and start at any time. The pinned programs carry the traffic, and the
// next Open switches them without a gap.
func testRestartUnderTraffic(t *testing.T, c *cluster) {
	c.apply(c.backends(2, 3)...)
	before := c.nodes[0].stats()
	transfers := make(chan error, 2)
	go func() { transfers <- c.client.download(c.nodes[0].published(), bulk(100)) }()
	go func() { transfers <- c.caller.upload(virtual(appPort), bulk(100)) }()
	stop, connects := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-stop:
				connects <- nil
				return
			default:
			}
			if _, _, err := c.client.who(c.nodes[0].published()); err != nil {
				connects <- err
				return
			}
		}
	}()
	restarts, most := 0, math.MaxInt
	if testing.Short() {
		most = 1 // an emulated processor takes seconds to verify the programs
	}
	again := make(chan struct{})
	close(again)
	for running := 2; running > 0 || restarts < min(most, len(c.nodes)); {
		if restarts == most {
			again = nil
		}
		select {
		case err := <-transfers:
			running--
			if err != nil {
				t.Errorf("a transfer: %v; verdicts %v", err, nonZero(c.nodes[0]))
			}
		case <-again:
			n := c.nodes[restarts%len(c.nodes)]
			n.must(n.dp.Close)
			n.open()
			n.apply(c.plan(n, c.backends(2, 3)...))
			restarts++
		}
	}
	close(stop)
	if err := <-connects; err != nil {
		t.Errorf("a new connection: %v", err)
	}
	after := c.nodes[0].stats()
	for i := range before.Backends {
		if a, b := before.Backends[i], after.Backends[i]; a.Addr != b.Addr || b.Packets < a.Packets {
			t.Errorf("counters were lost: %+v, then %+v", a, b)
		}
	}
	t.Logf("%d restarts; %s", restarts, c.nodes[0].dp.Describe())
}

// When a map's size changes, connections and counters are kept, and the old map is removed.
func testRestartWithOtherSizes(t *testing.T, c *cluster) {
	c.apply(c.backends(2)...)
	n := c.nodes[0]
	conn, err := c.client.dial(n.published())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if answer, err := ask(conn, "echo first"); err != nil || answer != "first" {
		t.Fatalf("%q, %v", answer, err)
	}
	before := n.stats()
	n.must(n.dp.Close)
	n.must(func() (err error) {
		n.dp, err = dataplane.Open(dataplane.Config{PinDir: n.pins, Uplink: "eth0", Mode: n.mode, MaxBackends: 1024, MaxEndpoints: 1024})
		return err
	})
	if answer, err := ask(conn, "echo before the plan"); err != nil || answer != "before the plan" {
		t.Errorf("%q, %v", answer, err)
	}
	n.apply(c.plan(n, c.backends(2)...))
	if answer, err := ask(conn, "echo after the plan"); err != nil || answer != "after the plan" {
		t.Errorf("%q, %v; verdicts %v", answer, err, nonZero(n))
	}
	after, counted := n.stats(), uint64(0)
	for i := range before.Backends {
		if a, b := before.Backends[i], after.Backends[i]; a.Addr != b.Addr || a.Port != b.Port || b.Packets < a.Packets {
			t.Errorf("counters were lost: %+v, then %+v", a, b)
		}
		counted += before.Backends[i].Packets
	}
	if counted == 0 {
		t.Error("no counter has a value that could be lost")
	}
	c.caller.asks(virtual(appPort), "web2", c.caller.addr)
	n.must(n.dp.Close)
	n.open()
}

// VXLAN from an address that is no member's, and packets of tasks' addresses outside the overlay.
func testStrangers(t *testing.T, c *cluster) {
	c.apply(c.backends(1)...)
	n := c.nodes[0]
	u, err := c.client.datagrams(netip.AddrPortFrom(n.addr, 4789))
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	c.client.ip(fmt.Sprintf("route add 10.128.0.0/10 via %s\n", n.addr))
	defer c.client.ip("route del 10.128.0.0/10\n")
	if _, err := u.Write(make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	c.unanswered(c.client, netip.AddrPort{}, c.web[0].app(), func() uint64 { return n.drops("not-encapsulated") })
	n.wantDrop("not-member")
	n.wantDrop("not-encapsulated")
	// No machine may pass for a task, also of another node, or for a virtual IP.
	for _, source := range []netip.Addr{c.web[0].addr, c.web[1].addr, virtualIP} {
		c.lend(source)
		c.await(func() bool {
			if err := c.client.sendRaw(source, n.addr, syscall.IPPROTO_ICMP, make([]byte, 8)); err != nil {
				t.Fatal(err)
			}
			drops, err := n.dp.Drops()
			return err == nil && slices.ContainsFunc(drops, func(d api.NetDrop) bool {
				return d.Reason == "not-encapsulated" && d.Last != nil && d.Last.Source.Addr() == source
			})
		}, "a packet from %s was not dropped", source)
	}
}

func testEmptyPlanLeavesNothing(t *testing.T, c *cluster) {
	c.apply(c.backends(1, 2, 3)...)
	for _, n := range c.nodes {
		for range 20 {
			if _, _, err := c.client.who(n.published()); err != nil {
				t.Fatal(err)
			}
		}
		u, err := c.client.datagrams(n.published())
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := exchange(u, 4000); err != nil {
			t.Error(err)
		}
		u.Close()
	}
	for range 20 {
		if _, _, err := c.caller.who(virtual(appPort)); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.nodes {
		plan := c.plan(n)
		plan.Endpoints, plan.Frontends, plan.Members = nil, nil, nil
		n.apply(plan)
		n.sweep()
		got, err := n.dp.Entries()
		if err != nil {
			t.Fatal(err)
		}
		want := make(map[string]int)
		for name := range got {
			want[name] = 0
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: entries left (-want +got):\n%s", n.name, diff)
		}
	}
	// The node is as reachable as without a data plane.
	c.client.refusedBy(c.nodes[0].published())
}

func (s *space) refusedBy(to netip.AddrPort) {
	s.t.Helper()
	c, err := s.dial(to)
	if err == nil {
		c.Close()
		s.t.Errorf("%s still answers", to)
	}
	if e, ok := err.(net.Error); ok && e.Timeout() {
		s.t.Errorf("%s: %v, want a refusal", to, err)
	}
}

func testNoBackendIsRefusedByTheKernel(t *testing.T, c *cluster) {
	c.apply()
	c.client.refusedBy(c.nodes[0].published())
	if n := c.nodes[0].stats().Verdicts["passed-no-backend"].Packets; n == 0 {
		t.Error("not counted")
	}
}

// ICMP errors about a translated flow reach the right end.
func testErrorsFollowTheFlow(t *testing.T, c *cluster) {
	backends := c.backends(2)
	backends[0].Port = 81 // nobody listens there
	c.apply(backends...)
	closed, err := c.client.datagrams(c.nodes[0].published())
	if err != nil {
		t.Fatal(err)
	}
	defer closed.Close()
	closed.Write([]byte("hello"))
	closed.SetDeadline(time.Now().Add(patience))
	if _, err := closed.Read(make([]byte, 10)); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a datagram to a closed port: %v, want connection refused; verdicts %v, %v", err, nonZero(c.nodes[0]), nonZero(c.nodes[1]))
	}

	c.apply(c.backends(2)...)
	before := c.web[1].icmpErrors()
	for deadline := time.Now().Add(patience); c.web[1].icmpErrors() == before; {
		if time.Now().After(deadline) {
			t.Fatalf("the task got no ICMP error; verdicts %v, %v", nonZero(c.nodes[0]), nonZero(c.nodes[1]))
		}
		gone, err := c.client.datagrams(c.nodes[0].published())
		if err != nil {
			t.Fatal(err)
		}
		gone.Write([]byte("hello"))
		gone.Close() // usually before the answer arrives, which the client's kernel then refuses
		time.Sleep(time.Millisecond)
	}
}

// icmpErrors returns the number of "destination unreachable" messages that a task has
// accepted.
func (k *task) icmpErrors() string {
	k.t.Helper()
	var value string
	k.must(func() error {
		snmp, err := os.ReadFile("/proc/thread-self/net/snmp")
		var names []string
		for _, line := range strings.Split(string(snmp), "\n") {
			fields := strings.Fields(line)
			if len(fields) == 0 || fields[0] != "Icmp:" {
				continue
			}
			if names == nil {
				names = fields
				continue
			}
			value = fields[slices.Index(names, "InDestUnreachs")]
		}
		return err
	})
	return value
}

// Kernels without TCX use clsact filters. The mark of a filter makes the data plane use one on
// this kernel, too.
func TestClsact(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	n := c.nodes[0]
	n.purge()
	n.dp = nil
	links := filepath.Join(n.pins, "links")
	marks := []string{
		fmt.Sprintf("uplink_tc_%d", c.index(n.space, "eth0")),
		fmt.Sprintf("task_%d", c.caller.ifindex),
		fmt.Sprintf("task_%d", c.web[0].ifindex),
	}
	for _, mark := range marks {
		if err := os.MkdirAll(filepath.Join(links, mark), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	filters := func() string {
		return run(t, "tc", "-n", n.space.name, "filter", "show", "dev", "eth0", "ingress") +
			run(t, "tc", "-n", n.space.name, "filter", "show", "dev", "orc-web1", "ingress")
	}
	for range 2 { // the second time, they are replaced
		n.open()
		c.apply(c.backends(1, 2)...)
		c.caller.asks(c.web[0].app(), "web1", c.caller.addr)
		if _, client, err := c.client.who(n.published()); err != nil || client.Addr() != clientAddr {
			t.Errorf("%s: %v; verdicts %v", client, err, nonZero(n))
		}
		if got := strings.Count(filters(), "direct-action"); got != 2 {
			t.Errorf("%d filters on two interfaces:\n%s", got, filters())
		}
		if got := n.dp.Describe(); got != "clsact on eth0" {
			t.Error(got)
		}
		want := api.Attachment{Device: "orc-web1", Program: "task", How: "clsact", Why: "kept from an earlier run"}
		if here := byTC(); here.How == "clsact" {
			want.Why = here.Why
		}
		if got := n.attached("task", "orc-web1"); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
		n.must(n.dp.Close)
	}
	n.open()
	n.purge()
	n.dp = nil
	if got := filters(); got != "" {
		t.Errorf("filters are left:\n%s", got)
	}
}

// A large plan is applied in reasonable time. Applying it again costs almost nothing.
func testLargePlan(t *testing.T, c *cluster) {
	n := c.nodes[0]
	plan := c.plan(n, c.backends(2)...)
	var backends []api.Backend
	for i := range 5000 {
		addr := netip.AddrFrom4([4]byte{10, 130, byte(i >> 8), byte(i)})
		plan.Endpoints = append(plan.Endpoints, api.PlanEndpoint{Addr: addr, Node: c.nodes[1+i%2].addr, Networks: []uint32{uint32(i % 100), 1000}})
		backends = append(backends, api.Backend{Addr: addr, Port: appPort, Weight: 1})
	}
	for i := range 500 {
		key := api.FrontendKey{Addr: netip.AddrFrom4([4]byte{10, 131, byte(i >> 8), byte(i)})}
		plan.Frontends = append(plan.Frontends, api.Frontend{FrontendKey: key, Service: fmt.Sprint("s", i), Networks: []uint32{uint32(i % 100)}, Backends: backends[10*i : 10*i+10]})
	}
	start := time.Now()
	n.apply(plan)
	first := time.Since(start)
	start = time.Now()
	n.apply(plan)
	t.Logf("5000 endpoints and 500 frontends in %v, again in %v", first, time.Since(start))
	c.caller.asks(virtual(appPort), "web2", c.caller.addr)
	got, err := n.dp.Entries()
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]int{"endpoints": 5000 + 5, "frontends": 500 + 3, "backends": 5000 + 3, "tables": 500 + 3}
	for name, count := range want {
		if got[name] != count {
			t.Errorf("%d %s, want %d", got[name], name, count)
		}
	}
	if first > patience {
		t.Errorf("took %v", first)
	}
}

// If the maps have no room for the old and the new plan together, the new one is applied
// nevertheless.
func testAllNew(t *testing.T, c *cluster) {
	c.apply(c.backends(1, 2)...)
	n := c.nodes[0]
	n.must(n.dp.Close)
	n.must(func() (err error) {
		n.dp, err = dataplane.Open(dataplane.Config{PinDir: n.pins, Uplink: "eth0", Mode: n.mode, MaxFrontends: 16, MaxBackends: 16, MaxEndpoints: 16})
		return err
	})
	for round := range 4 {
		plan := c.plan(n, c.backends(round%2+1)...)
		for i := range 9 {
			addr := netip.AddrFrom4([4]byte{10, 130, byte(round), byte(i)})
			plan.Endpoints = append(plan.Endpoints, api.PlanEndpoint{Addr: addr, Node: c.nodes[1].addr, Networks: []uint32{1}})
			plan.Frontends = append(plan.Frontends, api.Frontend{
				FrontendKey: api.FrontendKey{Addr: netip.AddrFrom4([4]byte{10, 131, byte(round), byte(i)})}, Service: "other", Networks: []uint32{1},
				Backends: []api.Backend{{Addr: addr, Weight: 1}},
			})
		}
		n.apply(plan)
		got, err := n.dp.Entries()
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]int{"endpoints": 5 + 9, "frontends": 3 + 9, "backends": 3 + 9, "tables": 3 + 9} {
			if got[name] != want {
				t.Errorf("plan %d: %d %s, want %d", round, got[name], name, want)
			}
		}
		if name, _, err := c.client.who(n.published()); err != nil || name != c.web[round%2].name {
			t.Errorf("plan %d: %q, %v; verdicts %v", round, name, err, nonZero(n))
		}
	}
	n.must(n.dp.Close)
	n.open()
}
