package dataplane_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// When an address has moved to another machine without an announcement, the programs' packets make the kernel probe
// the old neighbour, and then find the new one.
func TestStaleNeighbour(t *testing.T) {
	const old = "02:00:00:00:77:99"
	for _, mode := range []dataplane.Mode{dataplane.ModeXDP, dataplane.ModeTC} {
		t.Run(string(mode), func(t *testing.T) {
			c := newCluster(t, mode)
			a, b := c.nodes[0], c.nodes[1]
			a.probeQuickly()
			b.probeQuickly()
			// Nobody asks for the nodes' addresses, because the question would renew the node's entry.
			for _, n := range []*node{a, b} {
				mac := fmt.Sprintf("02:00:00:00:77:%02x", n.addr.As4()[3])
				n.ip("link set eth0 address " + mac + "\n")
				for _, addr := range []netip.Addr{n.addr, outer6(n.addr)} {
					c.client.ip(fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud permanent\n", addr, mac))
				}
			}
			b.ip(fmt.Sprintf("neigh replace %s lladdr 02:00:00:00:77:01 dev eth0 nud permanent\n", a.addr))
			for _, way := range []struct {
				name  string
				on    *node
				stale netip.Addr
				to    netip.AddrPort
				dsr   bool
			}{
				{"to a node", a, b.addr, a.published(), false},
				{"to a client", a, clientAddr, a.published(), false},
				{"to a client by IPv6", a, outer6(clientAddr), a.published6(), false},
				{"direct server return", b, clientAddr, a.published(), true},
			} {
				c.dsr = way.dsr
				c.apply(c.backends(2)...)
				way.on.ip(fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud stale\n", way.stale, old))
				u, err := c.client.datagrams(way.to)
				if err != nil {
					t.Fatal(err)
				}
				// An answer is not enough: the switch floods frames for an unknown address, and a node accepts them.
				c.await(func() bool {
					_, _, err := exchange(u, 10)
					return err == nil && !strings.Contains(run(t, "ip", "-n", way.on.name, "neigh", "show", way.stale.String()), old)
				}, "%s: packets still go to the old address", way.name)
				u.Close()
			}
		})
	}
}

// probeQuickly shortens the time in which the kernel gives up a neighbour.
func (n *node) probeQuickly() {
	n.t.Helper()
	n.must(func() (err error) {
		for _, family := range []string{"ipv4", "ipv6"} {
			for key, value := range map[string]string{"delay_first_probe_time": "0", "retrans_time_ms": "100", "ucast_solicit": "1"} {
				err = errors.Join(err, writeSysctl(family+"/neigh/eth0/"+key, value))
			}
		}
		return err
	})
}
