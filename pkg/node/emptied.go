package node

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// announceEmptied keeps clients from the tasks that this machine has lost in a reboot. The other nodes see it alive
// before the state says that these tasks have ended, and without a leader the state never does. It must be called before
// gossip runs.
func (m *member) announceEmptied() error {
	links, err := m.network.links.List()
	if err != nil || len(links) > 0 {
		return err
	}
	m.gossip.members.SetEmptied(true)
	m.run("lost tasks", func(ctx context.Context) error {
		isSettled := func() bool {
			view := m.agent.View()
			links, _ := m.network.links.List() // after an error, no task has a link
			return view != nil && !servesLostTask(view, m.self.Node, links)
		}
		if wait.Until(ctx, m.agent.ViewChanged, isSettled) {
			m.gossip.members.SetEmptied(false)
		}
		return nil
	})
	return nil
}

// servesLostTask reports whether the state sends clients to a task of a node that has no interface for it.
func servesLostTask(view *api.Snapshot, node api.NodeID, links map[api.TaskID]int) bool {
	for id, t := range view.Tasks {
		getsClients := t.IsReady() && t.Spec.NetworkMode == ""
		if _, hasLink := links[id]; t.NodeID == node && getsClients && !hasLink {
			return true
		}
	}
	return false
}
