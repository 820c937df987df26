package netdev

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// talk is a real server with clients, in a namespace of its own.
type talk struct {
	*testing.T
	ns       string
	listener *net.TCPListener
}

func newTalk(t *testing.T) *talk {
	k := &talk{T: t, ns: newNS(t)}
	in(t, k.ns, func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		k.must(netlink.LinkSetUp(lo))
		k.must(netlink.AddrAdd(lo, &netlink.Addr{IPNet: single(nodeAddr)})) // clients on loopback do not count
		k.listener, err = net.ListenTCP("tcp", &net.TCPAddr{Port: 80})
		return err
	})
	t.Cleanup(func() { k.listener.Close() })
	return k
}

func (k *talk) must(err error) {
	if err != nil {
		k.Helper()
		k.Error(err)
	}
}

func (k *talk) dial() (client *net.TCPConn) {
	in(k.T, k.ns, func() (err error) {
		client, err = net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 80})
		return err
	})
	k.Cleanup(func() { client.Close() })
	return client
}

func (k *talk) connect() (client, server *net.TCPConn) {
	client = k.dial()
	server, err := k.listener.AcceptTCP()
	if err != nil {
		k.Fatal(err)
	}
	k.Cleanup(func() { server.Close() })
	return client, server
}

// say sends data, which the other end reads unless it is nil.
func (k *talk) say(from, to *net.TCPConn) {
	time.Sleep(30 * time.Millisecond) // the kernel's times have steps of up to 10 ms
	_, err := from.Write([]byte("hello"))
	if err == nil && to != nil {
		_, err = io.ReadFull(to, make([]byte, 5))
	}
	k.must(err)
}

func TestStalls(t *testing.T) {
	one := api.Stalled{Count: 1}
	for _, tt := range []struct {
		name string
		play func(*talk)
		want api.PortFacts
	}{
		{"not accepted", func(k *talk) { k.say(k.dial(), nil) }, api.PortFacts{Unread: one}},
		{"not accepted, and the client waits for a greeting", func(k *talk) { k.dial() }, api.PortFacts{Unread: one}},
		{"not accepted, and the client gave up", func(k *talk) { k.dial().Close() }, api.PortFacts{Unread: one}},
		{"the queue is full of connections that were reset", func(k *talk) {
			raw, err := k.listener.SyscallConn()
			k.must(err)
			k.must(raw.Control(func(fd uintptr) { k.must(unix.Listen(int(fd), 1)) }))
			for range 2 {
				c := k.dial()
				k.must(c.SetLinger(0))
				c.Close()
			}
		}, api.PortFacts{Full: true}},
		{"accepted and never read", func(k *talk) { c, _ := k.connect(); k.say(c, nil) }, api.PortFacts{Unread: one}},
		{"never read, and the client gave up", func(k *talk) { c, _ := k.connect(); k.say(c, nil); c.Close() }, api.PortFacts{Unread: one}},
		{"read, and the client gave up", func(k *talk) { c, s := k.connect(); k.say(c, s); c.Close() }, api.PortFacts{Abandoned: one}},
		{"a long poll, or a server that only listens", func(k *talk) { k.say(k.connect()) }, api.PortFacts{Waiting: one}},
		{"a server that listens slowly", func(k *talk) { c, s := k.connect(); k.say(c, s); k.say(c, nil) }, api.PortFacts{Waiting: one}},
		{"a second request", func(k *talk) { c, s := k.connect(); k.say(c, s); k.say(s, c); k.say(c, s) }, api.PortFacts{Waiting: one}},
		{"idle from the start", func(k *talk) { k.connect() }, api.PortFacts{}},
		{"idle after a response", func(k *talk) { c, s := k.connect(); k.say(c, s); k.say(s, c) }, api.PortFacts{}},
		{"the server speaks first", func(k *talk) { c, s := k.connect(); k.say(s, c) }, api.PortFacts{}},
		{"the server speaks and never reads", func(k *talk) { c, s := k.connect(); k.say(c, nil); k.say(s, c) }, api.PortFacts{}},
		{"a port check that the server does not close", func(k *talk) { c, _ := k.connect(); c.Close() }, api.PortFacts{}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			k := newTalk(t)
			tt.play(k)
			tt.want.Port = 80
			var diff string
			for end := time.Now().Add(patience); time.Now().Before(end); {
				const limit = 50 * time.Millisecond
				time.Sleep(2 * limit)
				conns, err := connectionsIn(k.ns, unix.IPPROTO_TCP, stallStates)
				k.must(err)
				if diff = cmp.Diff([]api.PortFacts{tt.want}, stalls(conns, limit), cmpopts.IgnoreFields(api.Stalled{}, "Longest")); diff != "" {
					continue
				}
				if young := stalls(conns, time.Hour)[0]; young.Unread.Count+young.Waiting.Count+young.Abandoned.Count > 0 {
					t.Errorf("young connections count: %+v", young)
				}
				return
			}
			t.Errorf("(-want +got):\n%s", diff)
		})
	}
}

func TestStallsOfAServerThatAnswers(t *testing.T) {
	k := newTalk(t)
	client, server := k.connect()
	k.say(server, client)
	conns, err := connectionsIn(k.ns, unix.IPPROTO_TCP, stallStates)
	if diff := cmp.Diff([]api.PortFacts{{Port: 80, Sends: true}}, stalls(conns, time.Hour)); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
