package netdev

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// Health checks and the task's own calls are no clients' connections.
func TestOfClients(t *testing.T) {
	far := netip.MustParseAddr("192.0.2.9")
	client := connection{state: tcpEstablished, port: 80, peer: far}
	got := ofClients([]connection{
		{state: tcpListen, port: 80}, client,
		{state: tcpEstablished, port: 80, peer: netip.MustParseAddr("127.0.0.1")},
		{state: tcpEstablished, port: 41000, peer: far},
	})
	if !slices.Equal(got, []connection{client}) {
		t.Errorf("clients' connections: %+v", got)
	}
}

// The fields have the expected meaning for real sockets.
func TestSocketFields(t *testing.T) {
	for _, listenAddr := range []string{"0.0.0.0:0", "[::]:0"} {
		server, err := net.Listen("tcp", listenAddr)
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		addr := server.Addr().(*net.TCPAddr)
		_, port, _ := net.SplitHostPort(addr.String())
		client, err := net.Dial("tcp4", "127.0.0.1:"+port)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		accepted, err := server.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted.Close()
		if _, err := client.Write([]byte("hello")); err != nil {
			t.Fatal(err)
		}
		find := func() (c connection) {
			for _, family := range []uint8{2, 10} {
				conns, err := connections(family, unix.IPPROTO_TCP, openStates)
				if err != nil {
					t.Fatal(err)
				}
				for _, found := range conns {
					if found.state == tcpEstablished && found.port == uint16(addr.Port) {
						c = found
					}
				}
			}
			return c
		}
		deadline := time.Now().Add(patience)
		for c := find(); c.unread != 5; c = find() {
			if time.Now().After(deadline) {
				t.Fatalf("on %s: %+v", listenAddr, c)
			}
		}
		if c := find(); c.peer != netip.MustParseAddr("127.0.0.1") || c.name().Client.String() != client.LocalAddr().String() || c.in != 5 || c.packetsIn != 1 || c.packetsOut != 0 {
			t.Errorf("on %s: %+v", listenAddr, c)
		}
	}
}

func TestListening(t *testing.T) {
	need.Root(t)
	const here = "/proc/thread-self/ns/net" // /proc/self/ns/net may be another test's
	for _, at := range []string{"127.0.0.1:0", "[::]:0"} {
		tcp, err := net.Listen("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		udp, err := net.ListenPacket("udp", at)
		if err != nil {
			t.Fatal(err)
		}
		servers := []api.Listener{
			{Protocol: api.TCP, Addr: netip.MustParseAddrPort(tcp.Addr().String())},
			{Protocol: api.UDP, Addr: netip.MustParseAddrPort(udp.LocalAddr().String())},
		}
		for _, open := range []bool{true, false} {
			got, err := new(Links).Listening(here)
			for _, server := range servers {
				if err != nil || slices.Contains(got, server) != open {
					t.Errorf("%v in %v: %v, want %v; %v", server, got, !open, open, err)
				}
			}
			_, _ = tcp.Close(), udp.Close()
		}
	}
}
