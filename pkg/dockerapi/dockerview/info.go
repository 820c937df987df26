package dockerview

import (
	"cmp"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

// Swarm describes a node's membership in the format of `docker info`.
func Swarm(info *api.Info) swarm.Info {
	out := swarm.Info{
		NodeID: string(info.Node.ID), LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: info.Node.Role == api.RoleManager,
		Error: cmp.Or(info.LeftBehind, info.Inactive, info.Refused), Nodes: info.Nodes, Managers: info.Managers,
		Cluster: &swarm.ClusterInfo{ID: info.ClusterID},
	}
	switch {
	case info.ClusterID == "":
		return swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive}
	case info.Locked:
		out.LocalNodeState = swarm.LocalNodeStateLocked
	case out.Error != "":
		out.LocalNodeState = swarm.LocalNodeStateError
	}
	if info.Node.Addr.IsValid() {
		out.NodeAddr = info.Node.Addr.String()
	}
	return out
}
