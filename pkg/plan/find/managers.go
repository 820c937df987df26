package find

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// ManagersBut returns all managers except one.
func ManagersBut(snap *api.Snapshot, but api.NodeID) []*api.Node {
	return slices.DeleteFunc(snap.Managers(), func(n *api.Node) bool { return n.ID == but })
}

// IsManager selects managers.
func IsManager(n *api.Node) bool { return n.Role == api.RoleManager }

// Hostname names a node for people, also one that has left.
func Hostname(snap *api.Snapshot, id api.NodeID) string {
	if n := snap.Nodes[id]; n != nil {
		return n.Hostname
	}
	return "node " + LastHostname(snap, id) + ", which was removed"
}

// LastHostname returns the hostname of a member or a removed node. It returns the ID of a node that the cluster has forgotten.
func LastHostname(snap *api.Snapshot, id api.NodeID) string {
	if n := snap.Nodes[id]; n != nil {
		return n.Hostname
	}
	if removed, err := api.RemovedNodes.Get(snap, string(id)); err == nil && removed != nil {
		return removed.Hostname
	}
	return string(id)
}

// NodeRef returns the word by which a command finds a node. That is its name, or its ID if another node has that name too.
func NodeRef(snap *api.Snapshot, n *api.Node) string {
	if _, err := Node(snap, n.Hostname); err != nil {
		return string(n.ID)
	}
	return n.Hostname
}
