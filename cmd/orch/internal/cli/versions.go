package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// CheckVersions returns an error if a request has keys or flags that some nodes are too old for.
// Call runs this check before it sends a request.
func CheckVersions(cmd *cobra.Command, c *Daemon, req api.Versioned) error {
	uses := req.Uses()
	if len(uses) == 0 {
		return nil
	}
	nodes, err := knownNodes(cmd, c)
	if err != nil {
		return err
	}
	// From version 0.4 on, the leader checks the keys that it knows. It also knows which keys a service already has.
	managers := slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { return n.Role != api.RoleManager })
	if !slices.ContainsFunc(managers, func(n *api.Node) bool { return !n.Info.Has(api.FeatureVersionCheck) }) {
		uses = uses.UnknownTo(managers)
	}
	if err := uses.Check(nodes); err != nil {
		return fmt.Errorf("nothing was changed:\n%w", err)
	}
	return nil
}

// knownNodes returns the nodes whose versions the caller can learn.
func knownNodes(cmd *cobra.Command, c *Daemon) ([]*api.Node, error) {
	list, err := Call(cmd, c, api.CallNodes, &api.NodesRequest{})
	switch {
	case api.CodeOf(err) == api.CodeDenied: // a deployer may not list nodes
		return managersOnTheWay(cmd, c)
	case errors.Is(err, rpc.ErrUnknownProcedure): // the request itself will fail with a better message
		return nil, nil
	case err != nil:
		return nil, err
	}
	var nodes []*api.Node
	for i := range list.Nodes {
		if n := &list.Nodes[i].Node; n.Info.OrchVersion != "" { // a new node has not reported yet
			nodes = append(nodes, n)
		}
	}
	return nodes, nil
}

// managersOnTheWay returns the manager that answers the caller, and the leader if that manager reports its features.
func managersOnTheWay(cmd *cobra.Command, c *Daemon) ([]*api.Node, error) {
	info, err := Call(cmd, c, api.CallInfo, &api.Empty{})
	switch {
	case api.CodeOf(err) == api.CodeDenied: // the request itself will fail with a better message
		return nil, nil
	case err != nil:
		return nil, err
	}
	managers := []*api.Node{&info.Node}
	if len(info.LeaderFeatures) > 0 {
		leader := &api.Node{Hostname: info.Leader, Role: api.RoleManager, Info: api.NodeInfo{Features: info.LeaderFeatures}}
		managers = append(managers, leader)
	}
	return managers, nil
}
