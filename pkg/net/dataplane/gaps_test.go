package dataplane_test

import (
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
)

// applyWait lets the clients of all frontends wait.
func (c *cluster) applyWait(wait time.Duration, backends ...api.Backend) {
	c.t.Helper()
	c.applyTo(func(f *api.Frontend) { f.Wait = wait }, backends...)
}

// waits returns how many connections and how many SYNs have waited at a node.
func (n *node) waits() (connections, packets uint64) {
	stats := n.stats()
	for _, f := range stats.Frontends {
		connections += f.Waits
	}
	return connections, stats.Verdicts["waiting"].Packets
}

// New connections wait at every kind of frontend, and then get the next backend. Open ones and UDP go on.
func testClientsWait(t *testing.T, c *cluster) {
	entry := c.nodes[0]
	c.apply()
	c.apply(c.backends(2)...)
	c.expectEvidence("no client", publishedTCP, c.web[1], loadbalancer.Evidence{})
	kept := c.keptConn(entry.published())
	defer kept.Close()
	c.expectEvidence("one client", publishedTCP, c.web[1], loadbalancer.Evidence{Offered: 1, Served: 1, Answered: 1})
	connectionsBefore, packetsBefore := entry.waits()
	c.applyWait(time.Hour, c.backends(2)...)

	clients := map[string]func() (string, netip.AddrPort, error){
		"published port":         func() (string, netip.AddrPort, error) { return c.client.who(entry.published()) },
		"published port by IPv6": func() (string, netip.AddrPort, error) { return c.client.who(entry.published6()) },
		"virtual IP":             func() (string, netip.AddrPort, error) { return c.caller.who(virtual(appPort)) },
		"port, from a task":      func() (string, netip.AddrPort, error) { return c.caller.who(entry.published()) },
		"port, from the node":    func() (string, netip.AddrPort, error) { return entry.who(entry.published()) },
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	for what, call := range clients {
		calls.Go(func() {
			if name, _, err := call(); err != nil || name != c.web[2].name {
				t.Errorf("%s: %q, %v; want the next backend", what, name, err)
			}
		})
	}
	c.await(func() bool {
		_, packets := entry.waits()
		return packets-packetsBefore >= 2*uint64(len(clients))
	}, "not every client has repeated its SYN")
	if _, err := ask(kept, "who"); err != nil {
		t.Errorf("the open connection: %v", err)
	}
	if trace := entry.trace(netip.AddrPortFrom(clientAddr, 40000), netip.Addr{}, publishedPort); trace.Verdict != "waiting" || !strings.Contains(trace.Path, "at most") {
		t.Errorf("trace: %+v", trace)
	}
	datagrams, err := c.client.datagrams(entry.published())
	if err != nil {
		t.Fatal(err)
	}
	defer datagrams.Close()
	if name, _, err := exchange(datagrams, 10); err != nil || name != c.web[1].name {
		t.Errorf("UDP: %q, %v", name, err)
	}
	c.expectEvidence("the waits", publishedTCP, c.web[1], loadbalancer.Evidence{})

	c.applyWait(time.Hour)
	c.apply(c.backends(3)...)
	calls.Wait()
	if connections, _ := entry.waits(); connections-connectionsBefore != uint64(len(clients)) {
		t.Errorf("%d connections have waited, want %d", connections-connectionsBefore, len(clients))
	}
	if left, err := entry.dp.Entries(); err != nil || left["gaps"]+left["waiting"] > 0 {
		t.Errorf("entries after the gaps: %v, %v", left, err)
	}
}

// A wait ends without a further plan. It begins again only after a backend has served, whatever the daemon does.
func testWaitEnds(t *testing.T, c *cluster) {
	entry := c.nodes[0]
	isWaiting := func() bool {
		return entry.trace(netip.AddrPortFrom(clientAddr, 40000), netip.Addr{}, publishedPort).Verdict == "waiting"
	}
	c.apply(c.backends(2)...)
	c.applyWait(500*time.Millisecond, c.backends(2)...)
	if name, _, err := c.client.who(entry.published()); err != nil || name != c.web[1].name {
		t.Errorf("after the wait, the old task gets no client: %q, %v", name, err)
	}
	c.await(func() bool { return !isWaiting() }, "the wait does not end")

	c.apply()
	if err := entry.dp.Close(); err != nil {
		t.Fatal(err)
	}
	entry.open()
	c.applyWait(time.Hour)
	c.client.refusedBy(entry.published())
	c.caller.refusedBy(virtual(appPort))

	c.apply(c.backends(2)...)
	c.applyWait(time.Hour)
	if !isWaiting() {
		t.Error("clients do not wait in the next gap")
	}
	c.apply(c.backends(2)...)
}
