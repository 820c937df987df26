package dataplane_test

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

var (
	publishedTCP = api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: publishedPort, Protocol: api.TCP}
	publishedUDP = api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: publishedPort, Protocol: api.UDP}
	virtualKey   = api.FrontendKey{Addr: virtualIP}
)

// expectEvidence waits until the first node has counted exactly this much for a backend, since the last call.
func (c *cluster) expectEvidence(after string, at api.FrontendKey, task *task, want loadbalancer.Evidence) {
	c.t.Helper()
	got := new(loadbalancer.Evidence)
	c.await(func() bool {
		_, all, err := c.nodes[0].dp.TakeEvidence()
		if err != nil {
			c.t.Fatal(err)
		}
		e := all[at][task.addr]
		*got = loadbalancer.Evidence{Offered: got.Offered + e.Offered, Failed: got.Failed + e.Failed, Served: got.Served + e.Served, Answered: got.Answered + e.Answered}
		if e.Prompt > e.Answered { // whether an answer is prompt depends on the machine
			c.t.Errorf("%s, after %s: %+v", task.name, after, e)
		}
		return *got == want
	}, "%s, after %s: %+v, want %+v", task.name, after, got, want)
}

// The ingress node counts what becomes of connections, wherever their backend is.
func testEvidence(t *testing.T, c *cluster) {
	entry := c.nodes[0]
	for number := 1; number <= 2; number++ {
		task, backends := c.web[number-1], c.backends(number)
		c.apply()
		c.apply(backends...)
		c.expectEvidence("no client", publishedTCP, task, loadbalancer.Evidence{})
		for _, to := range []netip.AddrPort{entry.published(), entry.published6()} {
			conn, err := c.client.dial(to)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write([]byte("a request without an answer\n")); err != nil {
				t.Fatal(err)
			}
			c.expectEvidence("a request", publishedTCP, task, loadbalancer.Evidence{Offered: 1, Served: 1})
			for range 3 {
				if _, err := ask(conn, "who"); err != nil {
					t.Fatal(err)
				}
			}
			conn.Close()
			c.expectEvidence("three answers", publishedTCP, task, loadbalancer.Evidence{Answered: 1})
		}

		conn, err := c.client.dial(entry.published())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ask(conn, "send 0"); err == nil {
			t.Fatal("the task has not closed the connection")
		}
		conn.Close()
		c.expectEvidence("a close without an answer", publishedTCP, task, loadbalancer.Evidence{Offered: 1, Served: 1})

		client, server := c.bothEnds(entry.published())
		abort(t, server, client)
		c.expectEvidence("the task's reset of an open connection", publishedTCP, task, loadbalancer.Evidence{Offered: 1, Served: 1, Answered: 1})

		if _, _, err := c.caller.who(virtual(appPort)); err != nil {
			t.Fatal(err)
		}
		c.caller.refusedBy(virtual(81))
		c.expectEvidence("a call to a port that no task serves", virtualKey, task, loadbalancer.Evidence{Offered: 2, Served: 1, Answered: 1})

		c.apply(api.Backend{Addr: task.addr, Port: 81, Weight: 1})
		c.client.refusedBy(entry.published())
		c.expectEvidence("a refusal", publishedTCP, task, loadbalancer.Evidence{Offered: 1, Failed: 1})
	}
}

// restrain gives the second task a verdict at all frontends of the first node.
// It renews that as the daemon does, until stop is called: on a slow machine, a step can outlast a restraint.
func (c *cluster) restrain(state loadbalancer.State, admit float64) (stop func()) {
	c.t.Helper()
	verdicts := map[netip.Addr]loadbalancer.Verdict{
		c.web[0].addr: {Admit: 1, Detour: 1}, c.web[1].addr: {State: state, Admit: admit, Detour: admit}, c.web[2].addr: {Admit: 1, Detour: 1},
	}
	all := map[api.FrontendKey]map[netip.Addr]loadbalancer.Verdict{publishedTCP: verdicts, publishedUDP: verdicts, virtualKey: verdicts}
	if err := c.nodes[0].dp.Restrain(all); err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for wait.Sleep(ctx, dataplane.RestraintLife/5) {
			if err := c.nodes[0].dp.Restrain(all); err != nil {
				c.t.Error(err)
			}
		}
	})
	return func() {
		cancel()
		renewing.Wait()
	}
}

// tracedTasks returns the task that each of many ports of the client would reach.
func (c *cluster) tracedTasks() (tasks []string, count map[string]int) {
	count = make(map[string]int)
	for port := range uint16(300) {
		task := c.taskAt(c.nodes[0].trace(netip.AddrPortFrom(clientAddr, 20000+port), netip.Addr{}, publishedPort).Backend)
		tasks = append(tasks, task)
		count[task]++
	}
	return tasks, count
}

// reached returns the tasks that some new connections reach. Each must be the one that a trace foretells.
func (c *cluster) reached(firstPort uint16) map[string]bool {
	c.t.Helper()
	entry, tasks := c.nodes[0], make(map[string]bool)
	for port := range uint16(20) {
		from := netip.AddrPortFrom(clientAddr, firstPort+port)
		traced := c.taskAt(entry.trace(from, netip.Addr{}, publishedPort).Backend)
		conn, err := c.client.dialFrom(from, entry.published(), patience)
		if err != nil {
			c.t.Fatal(err)
		}
		answer, err := ask(conn, "who")
		conn.Close()
		if err != nil || answer[:len(traced)] != traced {
			c.t.Fatalf("%s reaches %q, and the trace says %s: %v", from, answer, traced, err)
		}
		tasks[traced] = true
	}
	return tasks
}

func testRestraints(t *testing.T, c *cluster) {
	entry := c.nodes[0]
	defer func() { entry.must(func() error { return entry.dp.Restrain(nil) }) }()
	c.apply(c.backends(2)...)
	open := func(conn net.Conn, err error) net.Conn {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	tcp, udp := open(c.client.dial(entry.published())), open(c.client.datagrams(entry.published()))
	expectOpenFlows := func(when string, udpStays bool) {
		t.Helper()
		entry.sweep()
		if _, err := ask(tcp, "echo still here"); err != nil {
			t.Errorf("%s: the open connection: %v", when, err)
		}
		if name, _, err := exchange(udp, 10); err != nil || (name == "web2") != udpStays {
			t.Errorf("%s: the UDP flow reaches %q: %v", when, name, err)
		}
	}
	expectOpenFlows("at first", true)
	c.apply(c.backends(1, 2, 3)...)
	usual, _ := c.tracedTasks()

	stopRenewing := c.restrain(loadbalancer.Ejected, 0)
	defer func() { stopRenewing() }()
	expectOpenFlows("after an ejection", true)
	tasks, count := c.tracedTasks()
	for i, task := range tasks {
		if usual[i] != "web2" && task != usual[i] {
			t.Fatalf("a client of %s has moved to %s", usual[i], task)
		}
	}
	if count["web2"] > 0 || c.reached(21000)["web2"] {
		t.Errorf("the ejected task gets new connections: %v", count)
	}
	for range 20 {
		if name, _, err := c.caller.who(virtual(appPort)); err != nil || name == "web2" {
			t.Fatalf("the virtual IP leads to %q: %v", name, err)
		}
	}
	c.expectListed(api.BackendAvoided, 0)

	stopRenewing()
	stopRenewing = c.restrain(loadbalancer.Returning, 0.5)
	if _, count := c.tracedTasks(); count["web2"] < 40 || count["web2"] > 80 || !c.reached(21100)["web2"] {
		t.Errorf("with half of its weight, the task should get a fifth: %v", count)
	}
	c.expectListed(api.BackendWarming, 0.2)

	stopRenewing()
	stopRenewing = c.restrain(loadbalancer.Unreachable, 0)
	expectOpenFlows("behind a silent path", false)

	c.apply(append(draining(c.backends(1, 3)), c.backends(2)...)...)
	if tasks := c.reached(21200); len(tasks) != 1 || !tasks["web2"] {
		t.Errorf("the restrained task is the last one, but clients reach %v", tasks)
	}

	c.apply(c.backends(1, 2, 3)...)
	stopRenewing()
	entry.must(entry.dp.ExpireRestraints)
	if !c.reached(21300)["web2"] {
		t.Error("the kernel obeys a restraint that nobody has renewed")
	}
}

// The first backend may still answer. If a repeated SYN went to another one, that would reset the client.
func testRepeatedSYN(t *testing.T, c *cluster) {
	if got := c.connectWhile(loadbalancer.Ejected, true); got != "web2" {
		t.Errorf("the connection that began at web2 gets %q", got)
	}
}

// No answer comes over a silent path.
func testRepeatedSYNLeavesSilentPath(t *testing.T, c *cluster) {
	if got := c.connectWhile(loadbalancer.Unreachable, false); got != "web1" && got != "web3" {
		t.Errorf("the connection that began at web2 gets %q", got)
	}
}

// connectWhile begins a connection at web2, which cannot answer, and then restrains web2. It returns who answers at last.
func (c *cluster) connectWhile(state loadbalancer.State, recovers bool) (name string) {
	t := c.t
	entry, web := c.nodes[0], c.web[1]
	defer func() { entry.must(func() error { return entry.dp.Restrain(nil) }) }()
	c.apply(c.backends(2)...)
	var arrivals *net.IPConn
	web.must(func() (err error) {
		arrivals, err = net.ListenIP("ip4:tcp", nil)
		return err
	})
	defer arrivals.Close()
	web.ip("route add blackhole 0.0.0.0/1\nroute add blackhole 128.0.0.0/1\n")
	answer := make(chan string, 1)
	go func() {
		name, _, err := c.client.who(entry.published())
		if err != nil {
			name = err.Error()
		}
		answer <- name
	}()
	const flagsAt, onlySYN = 13, 0x02
	_ = arrivals.SetReadDeadline(time.Now().Add(patience))
	for segment := make([]byte, 2000); segment[flagsAt] != onlySYN; {
		if _, _, err := arrivals.ReadFromIP(segment); err != nil {
			t.Errorf("the first SYN: %v", err)
			break
		}
	}
	c.apply(c.backends(1, 2, 3)...)
	stopRenewing := c.restrain(state, 0)
	defer stopRenewing()
	entry.sweep()
	const repair = "route del blackhole 0.0.0.0/1\nroute del blackhole 128.0.0.0/1\n"
	if recovers {
		web.ip(repair)
	} else {
		defer web.ip(repair)
	}
	return <-answer
}

// expectListed checks the second task's state and share at the published port.
func (c *cluster) expectListed(state api.BackendState, share float64) {
	c.t.Helper()
	list, err := c.nodes[0].dp.Frontends()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, f := range list {
		if b := f.Backends[1]; b.State != state || b.Share < share-0.02 || b.Share > share+0.02 {
			c.t.Errorf("%v lists %+v, want %s with a share of %v", f.Key(), b, state, share)
		}
	}
}
