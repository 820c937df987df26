package netdev

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A turn knows which side sent last, even if a request and its response are in one tick of the
// kernel's clock.
func TestTurns(t *testing.T) {
	look := func(in, out uint64, heard, sent time.Duration) connection {
		return connection{
			state: tcpEstablished, in: in, out: out, packetsIn: uint32(in), heard: heard, sent: sent,
		}
	}
	unacked, connecting := look(1, 1, 9*time.Millisecond, 5*time.Millisecond), look(0, 0, 0, 0)
	unacked.unack, connecting.state = 1, tcpSynReceived
	tests := []struct {
		name  string
		looks []connection
		want  []bool // whether the client waits
	}{
		{"a request, its response, the next request", []connection{
			look(1, 0, 5*time.Millisecond, time.Second), look(1, 1, 9*time.Millisecond, 0), look(2, 1, 0, 4*time.Millisecond)}, []bool{true, false, true}},
		{"fast responses, seen one by one", []connection{look(5, 5, time.Second, time.Second), look(6, 5, 0, 0), look(6, 6, 0, 0)}, []bool{false, true, false}},
		{"fast responses, seen together", []connection{look(5, 5, time.Second, time.Second), look(6, 6, 0, 0)}, []bool{false, false}},
		{"a request right after the last response", []connection{look(5, 4, 0, time.Second), look(6, 5, 0, 0), look(6, 6, 9*time.Millisecond, 0)}, []bool{true, true, false}},
		{"first seen in the tick of a request and a response", []connection{look(5, 5, 0, 0), look(5, 6, 0, 0)}, []bool{true, false}},
		{"no response follows in that tick", []connection{look(5, 5, 0, 0), look(5, 5, time.Second, time.Second)}, []bool{true, false}},
		{"a slow request in the tick of the handshake", []connection{look(1, 0, time.Second, time.Second)}, []bool{true}},
		{"an unacknowledged response", []connection{unacked}, []bool{true}},
		{"connecting", []connection{connecting}, []bool{true}},
		{"connected, but no request yet", []connection{look(0, 0, 0, 0)}, []bool{false}},
	}
	for _, tt := range tests {
		now := firstTurn(tt.looks[0])
		for i, c := range tt.looks {
			if i > 0 {
				now = now.next(c)
			}
			if now.waits() != tt.want[i] {
				t.Errorf("%s, look %d: the client waits: %v", tt.name, i, now.waits())
			}
		}
	}
}

// With real sockets, a pause begins with a response.
func TestAwaitPause(t *testing.T) {
	f := newFabric(t)
	var server net.Listener
	var client net.Conn
	in(t, f.node, func() (err error) { server, err = net.Listen("tcp4", nodeAddr.String()+":0"); return err })
	defer server.Close()
	in(t, f.outside, func() (err error) { client, err = net.Dial("tcp4", server.Addr().String()); return err })
	defer client.Close()
	accepted, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	send := func(from, to net.Conn) {
		t.Helper()
		if _, err := from.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if _, err := to.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	pauses := func(within time.Duration, heartbeats ...api.ConnectionID) bool {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		paused, err := f.links.AwaitPause(ctx, f.node, heartbeats)
		if err != nil {
			t.Fatal(err)
		}
		return paused
	}
	const moment = 30 * time.Millisecond
	for range 3 {
		send(client, accepted)
		if pauses(moment) {
			t.Error("a pause while the client waits")
		}
		if conns, err := f.links.Connections(f.node); err != nil || len(conns) != 1 || !pauses(moment, conns[0].ID) {
			t.Errorf("no pause although the client has sent only a heartbeat: %v, %v", conns, err)
		}
		send(accepted, client)
		if !pauses(patience) {
			t.Error("no pause after the response")
		}
	}

	send(client, accepted)
	paused := make(chan bool)
	go func() { paused <- pauses(patience) }()
	select {
	case <-paused:
		t.Error("a pause began before the response")
	case <-time.After(moment):
		send(accepted, client)
		if !<-paused {
			t.Error("no pause began with the response")
		}
	}
}
