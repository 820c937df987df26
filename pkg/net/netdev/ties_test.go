package netdev

import (
	"context"
	"io"
	"net"
	"testing"
	"time"
)

// With real sockets, the side that sent last is known even if all messages share a tick of the kernel's clock.
func TestOrderWithinATick(t *testing.T) {
	f := newFabric(t)
	for name, tt := range map[string]struct {
		listen string
		sizes  []int // of the messages: the client's, the server's, and so on
	}{
		"one request and its response":      {"0.0.0.0:0", []int{80, 200}},
		"several requests and responses":    {"0.0.0.0:0", []int{8, 1, 80, 400, 30, 60}},
		"a long handshake, then idle":       {"[::]:0", []int{1800, 4000, 100, 200}},
		"a request right after a response":  {"0.0.0.0:0", []int{8, 1, 80, 400, 30}},
		"the same with a dual-stack server": {"[::]:0", []int{80, 400, 30}},
		"a request after a long handshake":  {"0.0.0.0:0", []int{1800, 4000, 100}},
		"a long request after a response":   {"0.0.0.0:0", []int{80, 400, 5000}},
	} {
		t.Run(name, func(t *testing.T) {
			var server net.Listener
			var client net.Conn
			in(t, f.node, func() (err error) { server, err = net.Listen("tcp", tt.listen); return err })
			defer server.Close()
			to := &net.TCPAddr{IP: nodeAddr.AsSlice(), Port: server.Addr().(*net.TCPAddr).Port}
			in(t, f.outside, func() (err error) { client, err = net.DialTCP("tcp4", nil, to); return err })
			defer client.Close()
			accepted, err := server.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer accepted.Close()
			converse(t, client, accepted, tt.sizes)

			waits := len(tt.sizes)%2 == 1
			for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
				conns, err := f.links.Connections(f.node)
				if err != nil || len(conns) != 1 {
					t.Fatalf("connections %+v: %v", conns, err)
				}
				c := conns[0]
				if min(c.In.Silent, c.Out.Silent) > slowAnswer && c.Out.Queued == 0 && c.In.Silent < c.Out.Silent == waits {
					break
				}
				if time.Now().After(deadline) {
					t.Fatalf("want that the client sent last: %v, got %+v", waits, c)
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
			defer cancel()
			if paused, err := f.links.AwaitPause(ctx, f.node, nil); err != nil || paused == waits {
				t.Errorf("a pause: %v, %v", paused, err)
			}
		})
	}
}

// converse sends messages of the given sizes in turns, the first one from one to other.
func converse(t *testing.T, one, other net.Conn, sizes []int) {
	t.Helper()
	for _, size := range sizes {
		if _, err := one.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(other, make([]byte, size)); err != nil {
			t.Fatal(err)
		}
		one, other = other, one
	}
}
