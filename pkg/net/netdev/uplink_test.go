package netdev

import "testing"

// A task may restart while the VPN between the nodes is stopped.
func TestAttachWithoutUplink(t *testing.T) {
	f := newFabric(t)
	in(t, f.node, f.links.Setup)
	shell(t, f.node, "ip link del up0")
	f.attach(t, taskA, newNS(t), addrA)
}
