package feature

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// AuthorizeUser checks whether a user may call procedures with that access. It refuses deployers: List.Limits
// decides for them.
func AuthorizeUser(cluster *api.Cluster, id api.NodeID, access api.Access) error {
	user := cluster.User(id)
	switch {
	case user == nil:
		return RemovedUser()
	case user.Role != api.UserAdmin && user.Role != api.UserViewer:
		return api.Errorf(api.CodeDenied, "user %s is a %s, and may not do this: ask an admin", user.Name, user.Role)
	case access == api.AccessViewer, access == api.AccessKnown, access == api.AccessAdmin && user.Role == api.UserAdmin:
		return nil
	case access == api.AccessAdmin:
		return api.Errorf(api.CodeDenied, "user %s is a %s, and may only read: ask an admin", user.Name, user.Role)
	}
	return api.Errorf(api.CodeDenied, "users may not call this procedure")
}

// RemovedUser refuses a user who was removed.
func RemovedUser() error {
	return api.Errorf(api.CodeDenied, "this user was removed, or has a newer certificate: ask an admin for a new one (`orch user add`, `orch user renew`)")
}

// OwnCall refuses a node that calls for another node.
func OwnCall(ctx context.Context, node api.NodeID) error {
	if caller := rpc.CallerOf(ctx); !caller.Local && caller.Node != node {
		return api.Errorf(api.CodeDenied, "node %s may call only for itself, not for %s", caller.Node, node)
	}
	return nil
}

// NotMember refuses a node that the cluster does not know.
func NotMember(id api.NodeID) error {
	return api.Errorf(api.CodeDenied, "node %s is not a member of this cluster", id)
}

// BesideCaller returns the node on which the calling command runs, "" if it runs outside the cluster.
func (m *Manager) BesideCaller(ctx context.Context) api.NodeID {
	switch caller := rpc.CallerOf(ctx); {
	case caller.Local:
		return m.Node
	case caller.Role == api.RoleUser:
		return ""
	default:
		return caller.Node
	}
}
