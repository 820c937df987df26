package dataplane_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// The ingress node counts the connections that a task refuses or resets, and no other ends.
func testFailedConnections(t *testing.T, c *cluster) {
	entry := c.nodes[0]
	for _, number := range []int{1, 2} { // on the entry node, and on another one
		backends := c.backends(number)
		c.apply()
		c.apply(backends...)
		want := func(failed uint64, after string) {
			t.Helper()
			all, err := entry.dp.Connections()
			if got := all[backends[0].Addr]; err != nil || got.Failed != failed || got.New < max(failed, 1) {
				t.Errorf("task %d, after %s: %+v, %v, want %d failed", number, after, got, err, failed)
			}
		}
		for i, to := range []netip.AddrPort{entry.published(), entry.published6()} {
			if _, _, err := c.client.who(to); err != nil {
				t.Fatal(err)
			}
			client, server := c.bothEnds(to)
			abort(t, client, server)
			want(uint64(i), "a close and a client's reset")
			client, server = c.bothEnds(to)
			abort(t, server, client)
			want(uint64(i+1), "the task's reset")
		}
		c.apply()
		deaf := []api.Backend{backends[0]}
		deaf[0].Port = 81 // nobody listens there
		c.apply(deaf...)
		c.client.refusedBy(entry.published())
		want(1, "a refusal")
	}
}

// bothEnds opens a connection, and returns the client's and the task's end.
func (c *cluster) bothEnds(to netip.AddrPort) (client, server net.Conn) {
	c.t.Helper()
	client, err := c.client.dial(to)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { client.Close() })
	key := c.t.Name() + client.LocalAddr().String()
	if _, err := ask(client, "keep "+key); err != nil {
		c.t.Fatal(err)
	}
	end, _ := kept.LoadAndDelete(key)
	return client, end.(net.Conn)
}

// abort resets a connection at one end, and waits until the other end has noticed.
func abort(t *testing.T, end, other net.Conn) {
	t.Helper()
	end.(interface{ SetLinger(int) error }).SetLinger(0)
	end.Close()
	if _, err := other.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, net.ErrClosed) && err != io.EOF {
		t.Fatalf("after a reset: %v", err)
	}
}
