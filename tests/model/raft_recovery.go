package model

import (
	"bytes"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// describe returns the group from this manager's view.
func (n *raftNode) describe() api.Group {
	group := api.Group{Epoch: n.epoch, Term: n.term, Last: n.index(n.disk.have), Protocol: api.ThisProtocol}
	if leader := n.knownLeader(); leader != nil {
		group.Leader = leader.id
	}
	return group
}

// found makes the node the only manager of a new group, which begins with a state as of the entry last. A real
// survivor also commits entries that no majority had. The model's disks have none.
func (n *raftNode) found(epoch uint64, last api.Index, state []byte) {
	n.quit()
	n.group = n.daemon.newGroup(epoch)
	n.group.base, n.group.term, n.nodes = last+api.IndexLeap, n.term, []*raftNode{n}
	n.disk, n.applied, n.startedAt = n.daemon.identity.raft, 0, 0
	n.origin = state
	n.installOrigin()
	n.began = n.store.Snapshot()
	n.rewound(n.began)
	n.disturb()
}

// installOrigin gives a new disk the state that the log begins with.
func (n *raftNode) installOrigin() {
	if n.disk.snapshot != nil || n.origin == nil {
		return
	}
	n.disk.snapshot = n.origin
	if n.store.Snapshot().Cluster == nil {
		must(n.store.Restore(bytes.NewReader(n.origin)))
	}
}

// quit takes the node out of its group's running managers.
func (n *raftNode) quit() {
	n.follows = nil
	n.nodes = slices.DeleteFunc(n.nodes, func(other *raftNode) bool { return other == n })
	if n.leader == n {
		n.depose(n)
	}
	n.stepDown(n.leads)
	n.disturb()
}

// groupOf returns the managers' group of an epoch.
func (w *world) groupOf(epoch uint64) *group {
	for g := w.group; g != nil; g = g.previous {
		if g.epoch == epoch {
			return g
		}
	}
	panic("no group has the epoch")
}
