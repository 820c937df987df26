package node

import (
	"path/filepath"

	"github.com/orch-dev/orch/pkg/net/addresses"
	"github.com/orch-dev/orch/pkg/net/addresses/flows"
)

// Floating addresses take part in the end of the daemon, and in leaving. So the member has their keeper.

func (m *member) newAddressKeeper() *addresses.Keeper {
	log := m.log.With("part", "addresses")
	return addresses.NewKeeper(addresses.Config{
		Node: m.self.Node, Gossip: m.gossip.members, Serving: m.agent.Serving, Removed: m.agent.Refused,
		Uplink: m.network.uplink.Name, IsEntrance: m.isEntrance, ServeAddress: m.network.ServeAddress,
		Flows: &flows.Keeper{Node: m.self.Node, View: m.view, Suspects: m.gossip.dead, Peers: m.peers, Dataplane: m.network, Log: log},
		Host:  addresses.ThisHost(m.addressFile()), Log: log,
	})
}

func (c *Config) addressFile() string { return filepath.Join(c.RunDir, "addresses.json") }
