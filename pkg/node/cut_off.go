package node

import (
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/node/identity"
)

// isCutOff reports whether the node's address has left the device that the data plane uses, as when a VPN stops or
// restarts. No packet of the overlay passes then.
func (n *nodeNetwork) isCutOff() bool {
	uplink, err := netdev.UplinkOf(n.self.Addr)
	return err != nil || uplink.Index != n.uplink.Index
}

// serveAlone gives new clients to the tasks on this node, while this daemon waits for the node's address. The previous
// daemon's plan is still in the kernel.
func (b *base) serveAlone(self identity.Self) {
	if err := dataplane.PreferLocal(b.planeConfig(self)); err != nil {
		b.log.Error("clients may get tasks on other nodes, which this node cannot reach without its address", "err", err)
	}
}
