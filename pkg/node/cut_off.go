package node

import (
	"github.com/orch-dev/orch/pkg/dataplane"
	"github.com/orch-dev/orch/pkg/netdev"
	"github.com/orch-dev/orch/pkg/node/identity"
)

// isCutOff reports whether the node's address has left the device that the data plane uses, as when a VPN stops or
// restarts. No packet of the overlay passes then.
func (n *nodeNetwork) isCutOff() bool {
	uplink, err := netdev.UplinkOf(n.self.Addr)
	return err != nil || uplink.Index != n.uplink.Index
}

// serveAlone keeps the previous daemon's tasks in service while this daemon waits for the node's address. New clients
// get the tasks on this node. These need their routes, which the kernel has deleted with the address.
func (n *node) serveAlone(self identity.Self) error {
	n.changing.Lock()
	defer n.changing.Unlock()
	if n.current() != (joining{}) {
		return nil // the node has left the cluster
	}
	found, err := dataplane.PreferLocal(n.planeConfig(self))
	if !found || err != nil {
		return err
	}
	links, err := n.openLinks(self, "")
	if err != nil {
		return err
	}
	_, err = links.Repair()
	return err
}
