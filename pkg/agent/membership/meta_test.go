package membership

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestMetaIsDecoded(t *testing.T) {
	addr := netip.MustParseAddrPort("192.0.2.1:2377")
	for text, want := range map[string]meta{
		"":                       {},
		"192.0.2.1:2377":         {manager: addr},
		" emptied":               {emptied: true},
		"192.0.2.1:2377 emptied": {addr, true},
	} {
		if got := decodeMeta([]byte(text)); got != want || string(want.encode()) != text {
			t.Errorf("%q is decoded as %v, and %v encoded as %q", text, got, want, want.encode())
		}
	}
}

// inbox is a transport that only receives.
type inbox chan *memberlist.Packet

func (inbox) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 1, nil
}
func (inbox) WriteTo([]byte, string) (time.Time, error)           { return time.Now(), nil }
func (in inbox) PacketCh() <-chan *memberlist.Packet              { return in }
func (inbox) DialTimeout(string, time.Duration) (net.Conn, error) { return nil, net.ErrClosed }
func (inbox) StreamCh() <-chan net.Conn                           { return nil }
func (inbox) Shutdown() error                                     { return nil }

// suspicionOfA is memberlist's message that suspects the node "a": its type, and then a map in MessagePack.
func suspicionOfA(incarnation uint32) *memberlist.Packet {
	const head = "\x03\x82\xa4Node\xa1a\xabIncarnation\xce"
	return &memberlist.Packet{Buf: binary.BigEndian.AppendUint32([]byte(head), incarnation), From: &net.UDPAddr{}}
}

// A node that returns refutes its death at about the time at which it stops to be emptied.
func TestAnnouncementDuringARefutation(t *testing.T) {
	m, err := New(Config{ID: "a", BindAddr: "127.0.0.1", Keys: [][]byte{bytes.Repeat([]byte{7}, 32)}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	in, config := make(inbox), m.config()
	config.Transport, config.GossipVerifyIncoming = in, false
	list, err := memberlist.Create(config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = list.Shutdown() }()
	m.list.Store(list)

	var ended atomic.Bool
	go func() {
		defer ended.Store(true)
		for i := range uint32(500) {
			in <- suspicionOfA(i << 20) // above all that the announcements have reached
			time.Sleep(time.Millisecond)
		}
	}()
	lost := 0
	for emptied := true; !ended.Load(); emptied = !emptied {
		m.SetEmptied(emptied)
		if m.announced().emptied != emptied {
			lost++
		}
	}
	if lost > 0 || list.GetHealthScore() == 0 {
		t.Errorf("%d announcements are lost; refutations have raised the score to %d", lost, list.GetHealthScore())
	}
}
