package membership

import (
	"bytes"
	"log/slog"
	"net"
	"net/netip"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/orch-dev/orch/pkg/api"
)

// FuzzMessage receives any messages: without a panic, and passing them on unchanged.
func FuzzMessage(f *testing.F) {
	f.Add(encodeHint(api.TaskID(bytes.Repeat([]byte{'a'}, api.IDLength))))
	f.Add([]byte{hintKind})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, msg []byte) {
		var h hints
		h.init(slog.New(slog.DiscardHandler), func() int { return 3 })
		for range 2 { // the repetition is ignored
			h.NotifyMsg(bytes.Clone(msg))
		}
		h.MergeRemoteState(msg, true)
		passed, known := h.GetBroadcasts(0, 1<<16), len(h.out)
		if len(passed) != known || known > 1 {
			t.Fatalf("passed on %d, delivered %d", len(passed), known)
		}
		if known == 1 && (!bytes.Equal(passed[0], msg) || string(<-h.out) != string(msg[1:])) {
			t.Fatalf("%q was passed on as %q", msg, passed[0])
		}
	})
}

// FuzzRole receives any metadata of another node: without a panic, and only with valid addresses of
// managers.
func FuzzRole(f *testing.F) {
	f.Add("n1", []byte("192.0.2.1:2377"))
	f.Add("n1", []byte("[2001:db8::1%eth0]:2377"))
	f.Add("n1", []byte("192.0.2.1:2377 emptied"))
	f.Add("", []byte("192.0.2.1:99999"))
	f.Add("n1", []byte{0, 0xff})
	f.Fuzz(func(t *testing.T, name string, meta []byte) {
		m, err := New(Config{ID: "self", BindAddr: "192.0.2.9", Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		node := &memberlist.Node{Name: name, Addr: net.IPv4(192, 0, 2, 1), Port: 1, Meta: meta}
		events{m}.NotifyJoin(node)
		addrs := m.Managers()
		for _, text := range addrs {
			addr, err := netip.ParseAddrPort(text)
			if err != nil {
				t.Fatalf("%q of %q gave the address %q: %v", meta, name, text, err)
			}
			m.SetManager(addr)
			if again := decodeMeta(m.own.NodeMeta(memberlist.MetaMaxSize)).manager; again != addr {
				t.Fatalf("%v was announced as %v", addr, again)
			}
		}
		if (events{m}).NotifyLeave(node); len(addrs) > 1 || len(m.Managers()) > 0 {
			t.Fatalf("%q of %q: managers %q, and %q after it left", meta, name, addrs, m.Managers())
		}
	})
}
