package dataplane_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// resetAbandoned checks the connections of a task that have been idle for so long.
func (k *task) resetAbandoned(idle time.Duration) {
	k.t.Helper()
	enter := func(addr netip.Addr, do func() error) error {
		if addr != k.addr {
			return nil
		}
		return k.do(do)
	}
	if err := k.node.dp.ResetAbandoned(idle, dataplane.TaskSockets{Enter: enter, Abandoned: netdev.Abandoned}); err != nil {
		k.t.Fatal(err)
	}
}

// vanish closes a socket without a FIN or reset, as the kernel does when the peer does not respond.
func vanish(t *testing.T, conn net.Conn) {
	t.Helper()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var refused error
	err = raw.Control(func(fd uintptr) { refused = unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_REPAIR, 1) })
	if err := errors.Join(err, refused, conn.Close()); err != nil {
		t.Fatal(err)
	}
}

// isAcknowledged reports whether the peer has acknowledged all data. A late acknowledgment would be answered with a reset.
func isAcknowledged(t *testing.T, conn net.Conn) bool {
	t.Helper()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var queued int
	var refused error
	err = raw.Control(func(fd uintptr) { queued, refused = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	if err := errors.Join(err, refused); err != nil {
		t.Fatal(err)
	}
	return queued == 0
}

// stateOf returns the state of a client's connection on a node; "" if the node does not know the connection.
func (n *node) stateOf(client net.Conn) string {
	n.t.Helper()
	from := client.LocalAddr().(*net.TCPAddr).AddrPort()
	from = netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
	list, err := n.dp.Flows(api.NetFlowsRequest{Client: from.Addr(), Limit: 1 << 20})
	if err != nil {
		n.t.Fatal(err)
	}
	for _, f := range list.Flows {
		if f.Client == from && f.Protocol == api.TCP {
			return f.State
		}
	}
	return ""
}

// The flow and the session end when the task's socket is gone. Idle connections stay, and the task is not blamed.
func testAbandoned(t *testing.T, c *cluster) {
	entry := c.nodes[0]
	for number, web := range c.web[:2] { // on the entry node, and on another one
		c.apply()
		c.apply(c.backends(number + 1)...)
		for _, to := range []netip.AddrPort{entry.published(), entry.published6()} {
			alive, _ := c.bothEnds(to)
			client, server := c.bothEnds(to)
			c.await(func() bool { return isAcknowledged(t, server) }, "%s to %s: the answer is not acknowledged", to, web.name)
			vanish(t, client)
			vanish(t, server)
			web.resetAbandoned(time.Hour)
			if got := web.node.stateOf(client); got != "established" {
				t.Errorf("%s to %s: a connection that was used recently is %q", to, web.name, got)
			}
			c.await(func() bool {
				web.resetAbandoned(0)
				return entry.stateOf(client) == "closed" && web.node.stateOf(client) == "closed"
			}, "%s to %s: the abandoned connection stays open", to, web.name)
			if flow, session := entry.stateOf(alive), web.node.stateOf(alive); flow != "established" || session != "established" {
				t.Errorf("%s to %s: the flow of an idle connection is %q, and its session %q", to, web.name, flow, session)
			}
		}
		if all, err := entry.dp.Connections(); err != nil || all[web.addr].Failed != 0 {
			t.Errorf("%s: %+v, %v, want no failure", web.name, all[web.addr], err)
		}
	}
}

// A task that forwards a port has no sockets for its connections. It may listen there, too, as Docker does.
func testForwardedIsNotAbandoned(t *testing.T, c *cluster) {
	const port = 84
	relay := c.web[1]
	relay.serve(port)
	relay.must(func() error { return writeSysctl("ipv4/ip_forward", "1") })
	relay.nft(fmt.Sprintf(`table ip relay {
		chain pre { type nat hook prerouting priority -100; tcp dport %d dnat to %s; }
		chain post { type nat hook postrouting priority 100; oif eth0 ip daddr %s masquerade; }
	}`, port, c.web[2].app(), c.web[2].addr))
	defer relay.nft("delete table ip relay")
	c.apply(api.Backend{Addr: relay.addr, Port: port, Weight: 1})
	client, _ := c.bothEnds(c.nodes[0].published())
	from := client.LocalAddr().(*net.TCPAddr).AddrPort()
	from = netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
	unknown := netip.AddrPortFrom(clientAddr, 1)
	relay.must(func() error {
		forwarded, withoutListener, gone := api.ConnectionID{Client: from, Port: port}, api.ConnectionID{Client: unknown, Port: 85}, api.ConnectionID{Client: unknown, Port: port}
		got, err := netdev.Abandoned(relay.addr, []api.ConnectionID{forwarded, withoutListener, gone})
		if len(got) != 1 || got[0] != gone {
			t.Errorf("abandoned: %v, want only %v", got, gone)
		}
		return err
	})
}
