package dataplane_test

import (
	"net"
	"net/netip"
	"testing"
)

// UDP flows leave the draining backends of a silent node, through published ports and virtual
// IPs. TCP connections stay, because the node may be alive.
func testSilentNode(t *testing.T, c *cluster) {
	ingress := c.nodes[0]
	c.apply(c.backends(2)...)
	open := func(conn net.Conn, err error) net.Conn {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	tcp := []net.Conn{open(c.client.dial(ingress.published())), open(c.caller.dial(virtual(appPort)))}
	udp := []net.Conn{open(c.client.datagrams(ingress.published())), open(c.caller.datagrams(virtual(appPort)))}
	expect := func(when, want string) {
		t.Helper()
		for _, conn := range udp {
			if name, _, err := exchange(conn, 10); err != nil || name != want {
				t.Errorf("%s: the udp flow to %s reached %q, want %q: %v", when, conn.RemoteAddr(), name, want, err)
			}
		}
		for _, conn := range tcp {
			if answer, err := ask(conn, "echo still here"); err != nil || answer != "still here" {
				t.Errorf("%s: the connection to %s: %q, %v", when, conn.RemoteAddr(), answer, err)
			}
		}
	}
	silence := func(n *node) {
		ingress.dp.SetSilent([]netip.Addr{n.addr})
		ingress.sweep()
	}
	defer ingress.dp.SetSilent(nil)
	expect("at first", "web2")

	c.apply(append(draining(c.backends(2)), c.backends(3)...)...)
	silence(c.nodes[2])
	expect("another node is silent", "web2")
	silence(c.nodes[1])
	expect("the backend's node is silent", "web3")
	ingress.dp.SetSilent(nil)
	c.apply(c.backends(2, 3)...)
	ingress.sweep()
	expect("the node is back", "web3")
}
