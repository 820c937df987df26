package leader

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Retiming returns the ready managers whose Raft does not use the cluster's election timeout yet,
// sorted by ID. It omits managers that have not reported their timeout.
func Retiming(snap *api.Snapshot) []*api.Node {
	return slices.DeleteFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool {
		timeout := n.Info.ElectionTimeout
		return n.Role != api.RoleManager || n.State != api.NodeReady || timeout == 0 || timeout == snap.Cluster.Election()
	})
}

// MayRetime reports whether manager self may restart its Raft with the cluster's election timeout.
// Managers take turns, so that the others keep the leader. The leader is last and transfers its
// leadership to a manager that is done. Without a leader all may restart.
func MayRetime(snap *api.Snapshot, self, leader api.NodeID) bool {
	waiting := Retiming(snap)
	if leader == "" || !slices.ContainsFunc(waiting, func(n *api.Node) bool { return n.ID == self }) {
		return true
	}
	return !slices.ContainsFunc(waiting, func(n *api.Node) bool {
		return n.ID != leader && (n.ID < self || self == leader) // n's turn is before self's
	})
}
