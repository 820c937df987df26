package control

import (
	"context"
	"fmt"
	"net/http"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// showsLastKnown has the procedures that work on a restarted manager before there is a leader. They
// only read, and use Replica.LastKnown.
var showsLastKnown = map[string]bool{
	api.CallInfo.Path: true, api.CallNodes.Path: true, api.CallStacks.Path: true, api.CallServices.Path: true, api.CallTasks.Path: true,
	api.CallRoutes.Path: true, api.CallWhy.Path: true, api.CallEvents.Path: true, api.CallUsage.Path: true, api.CallHistory.Path: true,
	api.CallAskDiagnose.Path: true, api.CallAskFrontends.Path: true, api.CallAskDrops.Path: true, api.CallAskFlows.Path: true, api.CallAskTrace.Path: true,
}

// authorize checks a caller against the state. The certificate says only what the caller
// was when the certificate was issued.
func (s *Server) authorize(caller rpc.Caller, procedure string) error {
	snap, access := s.Replica.Snapshot(), api.Procedures[procedure].Access
	if showsLastKnown[procedure] {
		snap = s.Replica.LastKnown()
	}
	node := snap.Nodes[caller.Node]
	switch {
	case snap.Cluster == nil:
		return feature.NoState()
	case caller.Local, access == api.AccessAnyone:
		return nil
	case caller.Role == api.RoleUser:
		if user := snap.Cluster.User(caller.Node); user != nil && user.Role == api.UserDeployer {
			_, err := s.Features.Limits(s.Manager, user, procedure)
			return err
		}
		return feature.AuthorizeUser(snap.Cluster, caller.Node, access)
	case node == nil && procedure != api.CallDepart.Path: // Depart tells a removed node that it has left
		return feature.NotMember(caller.Node)
	case access.ManagersOnly() && node.Role != api.RoleManager:
		return api.Errorf(api.CodeDenied, "node %s (%s) is not a manager any more", node.Hostname, node.ID)
	}
	return nil
}

// AuthorizeUser checks whether a user may call a procedure. It serves the procedures that
// a manager answers outside of this package.
func (s *Server) AuthorizeUser(id api.NodeID, procedure string) error {
	return s.authorize(rpc.Caller{Identity: pki.Identity{Role: api.RoleUser, Node: id}}, procedure)
}

var errAccessNarrowed = api.Errorf(api.CodeUnavailable, "an admin has changed this user's access meanwhile: check whether the change was made, and try again")

// whileAllowed cancels a user's request as soon as the user loses access, or a part of it. The cause is for the user.
func (s *Server) whileAllowed(r *http.Request) (*http.Request, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(r.Context())
	id := rpc.CallerOf(ctx).Node
	scope := func() *api.Scope {
		if user := s.Replica.LastKnown().Cluster.User(id); user != nil {
			return user.Scope
		}
		return nil
	}
	first := scope()
	go func() {
		cancel(s.Replica.Await(ctx, func(*api.Snapshot) (bool, error) {
			if err := s.AuthorizeUser(id, r.URL.Path); err != nil || scope().Includes(first) {
				return false, err
			}
			return false, errAccessNarrowed
		}))
	}()
	return r.WithContext(ctx), func() { cancel(nil) }
}

// MayForward checks whether a node may forward calls for others: only managers may,
// whatever the node's certificate says. The leader's answer is final. Another manager may
// not have heard of a new manager yet, so its refusal says to ask the leader. In both
// cases the node may try again.
func (s *Server) MayForward(node api.NodeID) error {
	snap := s.Replica.Snapshot()
	switch n := snap.Nodes[node]; {
	case snap.Cluster == nil, n != nil && n.Role == api.RoleManager:
		return nil
	case s.Leads():
		return &api.Error{Code: api.CodeDenied, NotDone: true,
			Message: fmt.Sprintf("only managers may forward calls, and node %s is not a manager", node)}
	}
	return api.NotDone("only managers may forward calls, and this manager does not know node %s as one: ask the leader", node)
}

// deposed reports whether this node was demoted and the caller is another node or a user.
// Other managers would refuse a call that this node forwards.
func (s *Server) deposed(caller rpc.Caller) bool {
	self := s.Replica.Snapshot().Nodes[s.Node]
	return !caller.Local && caller.Node != s.Node && self != nil && self.Role != api.RoleManager
}
