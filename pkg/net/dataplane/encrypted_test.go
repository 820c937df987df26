package dataplane_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/wireguard"
)

// encryptedCluster is a cluster whose network 1 is encrypted.
type encryptedCluster struct {
	*cluster
	tunnels map[*node]*wireguard.Tunnels
	epochs  api.TunnelPlan
	keys    map[*node][]api.TunnelKey // as the nodes have reported them
}

func newEncryptedCluster(t *testing.T, c *cluster) *encryptedCluster {
	s := &encryptedCluster{cluster: c, tunnels: make(map[*node]*wireguard.Tunnels), keys: make(map[*node][]api.TunnelKey)}
	for _, n := range c.nodes {
		s.tunnels[n] = wireguard.New("eth0", "test")
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			if err := n.do(s.tunnels[n].Purge); err != nil {
				t.Error(err)
			}
		}
	})
	return s
}

// tunnelPlan returns the node's plan, and creates the WireGuard devices for it.
func (s *encryptedCluster) tunnelPlan(n *node, backends ...api.Backend) api.NetworkPlan {
	s.t.Helper()
	plan := s.plan(n, backends...)
	plan.Tunnels = s.epochs
	for i, m := range s.nodes {
		plan.Members[i].Keys = s.keys[m]
	}
	for i := range plan.Endpoints {
		plan.Endpoints[i].Encrypted = plan.Endpoints[i].Networks[0] == 1
	}
	n.must(func() (err error) {
		plan.Tunnels.Devices, err = s.tunnels[n].Apply(plan)
		return err
	})
	return plan
}

// applyEncrypted gives every node the plan with these backends and its tunnels.
func (s *encryptedCluster) applyEncrypted(backends ...api.Backend) {
	s.t.Helper()
	for _, n := range s.nodes {
		n.apply(s.tunnelPlan(n, backends...))
	}
}

// tell exchanges the public keys of all nodes.
func (s *encryptedCluster) tell(backends ...api.Backend) {
	s.t.Helper()
	for _, n := range s.nodes {
		n.must(func() (err error) {
			s.keys[n], err = s.tunnels[n].Keys()
			return err
		})
	}
	s.applyEncrypted(backends...)
}

// capture counts the frames with a certain text that arrive at a node.
type capture struct {
	*node
	count, fences atomic.Int64
	cancel        context.CancelFunc
	done          chan struct{}
}

// fence marks the frames that are sent last. When they arrive, the capture has seen all
// earlier ones.
const fence = "all before this was seen"

func (n *node) capture(text string) *capture {
	n.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c := &capture{node: n, cancel: cancel, done: make(chan struct{})}
	fd, uplink := -1, n.index(n.space, "eth0")
	n.must(func() (err error) {
		all := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, int(all))
		if err != nil {
			return err
		}
		if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: uplink}); err != nil {
			return err
		}
		return unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 100_000})
	})
	go func() {
		defer close(c.done)
		defer unix.Close(fd)
		frame := make([]byte, 1<<16)
		for ctx.Err() == nil {
			size, _, err := unix.Recvfrom(fd, frame, 0)
			if err != nil {
				continue
			}
			if bytes.Contains(frame[:size], []byte(text)) {
				c.count.Add(1)
			}
			if bytes.Contains(frame[:size], []byte(fence)) {
				c.fences.Add(1)
			}
		}
	}()
	return c
}

// seen returns the number of frames with the text, including all that were sent before the
// call.
func (c *capture) seen(from *node) int64 {
	c.t.Helper()
	before := c.fences.Load()
	for deadline := time.Now().Add(patience); c.fences.Load() == before; time.Sleep(10 * time.Millisecond) {
		if err := from.sendUDP(netip.AddrPortFrom(c.addr, 9), []byte(fence)); err != nil {
			c.t.Fatal(err)
		}
		if time.Now().After(deadline) {
			c.t.Fatal("the capture sees no frames")
		}
	}
	return c.count.Load()
}

func (c *capture) stop() { c.cancel(); <-c.done }

// direct returns VXLAN from a task on one node to a task on another.
func direct(from, to *task) []byte {
	frame := make([]byte, 8+14+20+8+4)
	frame[0], frame[4] = 0x08, 3 // kind DIRECT
	mac := api.EndpointMAC(to.addr)
	copy(frame[8:], mac[:])
	frame[20] = 0x08 // IPv4
	ip := frame[22:]
	ip[0], ip[8], ip[9] = 0x45, 64, unix.IPPROTO_UDP
	binary.BigEndian.PutUint16(ip[2:], 32)
	source, dest := from.addr.As4(), to.addr.As4()
	copy(ip[12:], source[:])
	copy(ip[16:], dest[:])
	var sum uint32
	for i := 0; i < 20; i += 2 {
		sum += uint32(binary.BigEndian.Uint16(ip[i:]))
	}
	binary.BigEndian.PutUint16(ip[10:], ^uint16(sum+sum>>16))
	binary.BigEndian.PutUint16(ip[22:], appPort)
	binary.BigEndian.PutUint16(ip[24:], 12)
	return frame
}

// drops returns how often a node has dropped a packet for a reason.
func (n *node) drops(reason string) uint64 { return n.stats().Drops[reason].Packets }

// dropsOne checks that a node drops the packet of send for a reason.
func (n *node) dropsOne(reason string, send func()) {
	n.t.Helper()
	before := n.drops(reason)
	send()
	for deadline := time.Now().Add(patience); n.drops(reason) == before; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			n.t.Errorf("%s has not dropped a packet for %q: %v", n.name, reason, nonZero(n))
			return
		}
	}
}

// Nobody between the nodes can read the traffic of tasks on an encrypted network. Packets that
// arrive unencrypted are dropped.
func testEncrypted(t *testing.T, c *cluster) {
	if lacks := wireguard.Lacks(); lacks != "" {
		t.Skip(lacks)
	}
	defer c.apply(c.backends(1, 2, 3)...)
	const planted = "what nobody on the way may read"
	n1, n2, web2 := c.nodes[0], c.nodes[1], c.web[1]
	says := func(k *space, to netip.AddrPort) {
		t.Helper()
		conn, err := k.dial(to)
		if err != nil {
			t.Fatalf("%s: %v; verdicts %v and %v", to, err, nonZero(n1), nonZero(n2))
		}
		defer conn.Close()
		if got, err := ask(conn, "echo "+planted); err != nil || got != planted {
			t.Fatalf("%s: %q, %v; verdicts %v and %v", to, got, err, nonZero(n1), nonZero(n2))
		}
	}
	wire := n2.capture(planted)
	defer wire.stop()
	c.apply(c.backends(2)...)
	says(c.caller.space, web2.app())
	if wire.seen(n1) == 0 {
		t.Fatal("the capture does not see unencrypted frames")
	}

	s := newEncryptedCluster(t, c)
	s.epochs = api.TunnelPlan{Epochs: []uint64{1}, Send: 1}
	s.applyEncrypted(c.backends(2)...)
	c.caller.refused(web2.app(), syscall.EHOSTUNREACH) // the nodes do not have each other's keys yet
	n1.wantDrop("not-encrypted")
	s.tell(c.backends(2)...)
	open := wire.seen(n1)
	says(c.caller.space, web2.app())
	says(c.caller.space, virtual(appPort))
	says(c.caller.space, n2.published())
	c.caller.asks(virtual(appPort), "web2", c.caller.addr)
	for _, to := range []netip.AddrPort{web2.app(), netip.AddrPortFrom(inner6(web2.addr), appPort)} {
		if err := c.caller.download(to, 1<<20); err != nil {
			t.Errorf("%s: %v", to, err)
		}
		if err := c.caller.upload(to, 1<<20); err != nil {
			t.Errorf("%s: %v", to, err)
		}
	}
	if got := wire.seen(n1) - open; got != 0 {
		t.Errorf("%d frames on the underlay contain the text", got)
	}
	// Clients need not encrypt. From the node that they call, their packets are encrypted.
	name, client, err := c.client.who(n1.published())
	if err != nil || name != "web2" || client.Addr() != clientAddr {
		t.Errorf("from outside: %q sees %s, %v; verdicts %v and %v", name, client, err, nonZero(n1), nonZero(n2))
	}

	overlay := netip.AddrPortFrom(n2.addr, api.OverlayPort)
	n2.dropsOne("in-clear", func() {
		if err := n1.sendUDP(overlay, direct(c.caller, web2)); err != nil {
			t.Error(err)
		}
	})
	t.Run("only members", func(t *testing.T) { s.testOnlyMembers(t) })
	t.Run("keys are replaced", func(t *testing.T) { s.testReplaceKeys(t) })

	// Without the WireGuard device, no packet leaves, encrypted or not.
	open = wire.seen(n1)
	n1.ip("link del orch-wg0\n")
	if conn, err := c.caller.dialFrom(netip.AddrPort{}, web2.app(), time.Second); err == nil {
		conn.Close()
		t.Error("connected without encryption")
	}
	plan := c.plan(n1, c.backends(2)...)
	for i := range plan.Endpoints {
		plan.Endpoints[i].Encrypted = true
	}
	n1.apply(plan)
	c.caller.refused(web2.app(), syscall.EHOSTUNREACH)
	if got := wire.seen(n1) - open; got != 0 {
		t.Errorf("%d frames on the underlay contain the text", got)
	}
	// With a new device, traffic works again as soon as the others have its key.
	s.tell(c.backends(2)...)
	s.tell(c.backends(2)...)
	says(c.caller.space, web2.app())
}

// testOnlyMembers checks a node that is no longer a member but still has keys.
func (s *encryptedCluster) testOnlyMembers(t *testing.T) {
	n2 := s.nodes[1]
	plan := s.tunnelPlan(n2, s.backends(2)...)
	plan.Members = plan.Members[:2]
	n2.apply(plan)
	defer s.applyEncrypted(s.backends(2)...)
	n2.dropsOne("not-member", func() {
		if conn, err := s.web[2].dialFrom(netip.AddrPort{}, s.web[1].app(), time.Second); err == nil {
			conn.Close()
			t.Error("connected from a node that is no member")
		}
	})
}

// testReplaceKeys replaces the keys in the steps that a cluster takes, while datagrams are
// sent all the time.
func (s *encryptedCluster) testReplaceKeys(t *testing.T) {
	u, err := s.caller.datagrams(s.web[1].app())
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	var sent, answered atomic.Int64
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		buf := make([]byte, 2048)
		for {
			select {
			case <-stop:
				return
			default:
			}
			sent.Add(1)
			fmt.Fprint(u, "how are you")
			u.SetReadDeadline(time.Now().Add(patience))
			if _, err := u.Read(buf); err == nil {
				answered.Add(1)
			} else if ne, ok := err.(net.Error); !ok || !ne.Timeout() {
				return
			}
		}
	}()
	some := func() {
		t.Helper()
		for begin, deadline := answered.Load(), time.Now().Add(2*patience); answered.Load() < begin+20; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("no answers with %+v; verdicts %v and %v", s.epochs, nonZero(s.nodes[0]), nonZero(s.nodes[1]))
			}
		}
	}
	some()
	for _, step := range []api.TunnelPlan{
		{Epochs: []uint64{1, 2}, Send: 1}, {Epochs: []uint64{1, 2}, Send: 2}, {Epochs: []uint64{2}, Send: 2},
	} {
		s.epochs = step
		s.applyEncrypted(s.backends(2)...)
		s.tell(s.backends(2)...)
		some()
	}
	close(stop)
	<-done
	if sent.Load() != answered.Load() {
		t.Errorf("%d of %d datagrams were answered", answered.Load(), sent.Load())
	}
	for _, n := range s.nodes {
		if len(s.keys[n]) != 1 || s.keys[n][0].Epoch != 2 {
			t.Errorf("%s has the keys %v", n.name, s.keys[n])
		}
	}
}
