package membership

import (
	"fmt"
	"log/slog"
	"net/netip"
	"runtime"
	"testing"
)

// A datagram costs about its own size, and keeps its content when the next one arrives.
func TestGarbageOfADatagram(t *testing.T) {
	s, err := openSockets(netip.MustParseAddrPort("127.0.0.1:0"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Shutdown()
	const count, limit = 200, 8 << 10
	var received [count][]byte
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range received {
		if _, err := s.WriteTo(fmt.Append(nil, i), s.udp.LocalAddr().String()); err != nil {
			t.Fatal(err)
		}
		received[i] = (<-s.PacketCh()).Buf
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / count; each > limit {
		t.Errorf("a datagram allocates %d bytes, want at most %d", each, limit)
	}
	for i, got := range received {
		if string(got) != fmt.Sprint(i) {
			t.Fatalf("datagram %d is %q", i, got)
		}
	}
}
