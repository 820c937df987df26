package dataplane_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// Where the Docker Engine runs, a bridge can pass packets through netfilter, which undoes
// masquerading before the programs see them. Hosts beyond such a bridge can still answer
// tasks, whether it is the uplink or the engine's bridge. They can reach tasks by published
// ports only.
func TestBridges(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	n, web, box := c.nodes[0], c.web[0], c.space("box")
	n.must(n.dp.Close)
	n.ip(fmt.Sprintf("link add br0 type bridge\naddr flush dev eth0\nlink set eth0 master br0\nlink set br0 up\n"+
		"addr add %s/24 dev br0\naddr add %s/64 dev br0 nodad\nroute replace %s dev orc-%s src %[1]s\n", n.addr, outer6(n.addr), web.addr, web.name))
	n.ip(fmt.Sprintf("link add docker0 type bridge\nlink add box type veth peer name eth0 netns %s\nlink set box master docker0 up\nlink set docker0 up\n"+
		"addr add %s/24 dev docker0\naddr add %s/64 dev docker0 nodad\n", box.name, sideNode, sideNode6))
	box.ip(fmt.Sprintf("link set eth0 up\naddr add %s/24 dev eth0\naddr add %s/64 dev eth0 nodad\n", sideClient, sideClient6))
	n.must(func() (err error) {
		n.dp, err = dataplane.Open(dataplane.Config{PinDir: n.pins, Uplink: "br0", Mode: n.mode, MaxFlows: 16384, MaxSessions: 16384})
		return err
	})
	links := netdev.New(netdev.Config{Uplink: "br0", Pool: pool, Pool6: pool6})
	n.must(func() error { return links.Setup() })
	n.setEntrances(api.Entrance{IfIndex: c.index(n.space, "docker0"), Clients: true})
	c.apply(c.backends(1)...)

	for _, beyond := range []struct {
		*space
		name       string
		addr, node [2]netip.Addr
	}{
		{c.client, "client", [2]netip.Addr{clientAddr, outer6(clientAddr)}, [2]netip.Addr{n.addr, outer6(n.addr)}},
		{box, "box", [2]netip.Addr{sideClient, sideClient6}, [2]netip.Addr{sideNode, sideNode6}},
	} {
		(&task{space: beyond.space, name: beyond.name}).serve(9000)
		for i, addr := range beyond.addr {
			if name, seen, err := web.who(netip.AddrPortFrom(addr, 9000)); err != nil || name != beyond.name || seen.Addr() != beyond.node[i] {
				t.Errorf("a task calls %s: %q answers, and sees %s: %v; verdicts %v", addr, name, seen, err, nonZero(n))
			}
			if name, seen, err := beyond.who(netip.AddrPortFrom(beyond.node[i], publishedPort)); err != nil || name != web.name || seen.Addr() != addr {
				t.Errorf("%s calls a published port: %q answers, and sees %s: %v; verdicts %v", addr, name, seen, err, nonZero(n))
			}
			u, err := beyond.datagrams(netip.AddrPortFrom(beyond.node[i], publishedPort))
			if err != nil {
				t.Fatal(err)
			}
			if name, _, err := exchange(u, 4000); err != nil || name != web.name {
				t.Errorf("%s sends a datagram in pieces: %q answers: %v; verdicts %v", addr, name, err, nonZero(n))
			}
			u.Close()
			task := [2]netip.Addr{web.addr, inner6(web.addr)}[i]
			beyond.ip(fmt.Sprintf("route add %s via %s\n", task, beyond.node[i]))
			if conn, err := beyond.dialFrom(netip.AddrPort{}, netip.AddrPortFrom(task, appPort), time.Second); err == nil {
				conn.Close()
				t.Errorf("%s reaches the task's own address", addr)
			}
		}
	}
}
