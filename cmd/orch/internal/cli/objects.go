package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func DeployedServices(cmd *cobra.Command, c *Daemon) ([]api.Service, error) {
	list, err := Services(cmd, c, &api.ServicesRequest{})
	return lists.Map(list, func(s *api.ServiceEntry) api.Service { return s.Service }), err
}

func Networks(cmd *cobra.Command, c *Daemon, names ...string) ([]api.NetworkEntry, error) {
	res, err := Call(cmd, c, api.CallNetworks, &api.NetworksRequest{Networks: names})
	return res.Networks, err
}

// ThisNode stands for the node that the command talks to, in commands on nodes.
const ThisNode = "self"

// WithSelf returns names of nodes with this node's name in place of "self".
func WithSelf(cmd *cobra.Command, c *Daemon, names []string) ([]string, error) {
	out := slices.Clone(names)
	for i, name := range names {
		if name == ThisNode {
			self, err := AskSelf(cmd, c)
			if err != nil {
				return nil, err
			}
			out[i] = self.Hostname
		}
	}
	return out, nil
}

// AskInfo describes the node that the command talks to, and its cluster. It asks that node itself, so --consistent
// and --stale do not matter.
func AskInfo(cmd *cobra.Command, c *Daemon) (*api.Info, error) {
	client, err := c.Client()
	if err != nil {
		return nil, err
	}
	return rpc.Do(rpc.WithRead(cmd.Context(), api.ReadLeased), client, api.CallInfo, &api.Empty{})
}

// AskSelf returns the node that the command talks to.
func AskSelf(cmd *cobra.Command, c *Daemon) (*api.Node, error) {
	info, err := AskInfo(cmd, c)
	if err != nil {
		return nil, err
	}
	return &info.Node, nil
}

func Nodes(cmd *cobra.Command, c *Daemon, names ...string) ([]api.NodeEntry, error) {
	names, err := WithSelf(cmd, c, names)
	if err != nil {
		return nil, err
	}
	res, err := Call(cmd, c, api.CallNodes, &api.NodesRequest{Nodes: names})
	return res.Nodes, err
}

func Services(cmd *cobra.Command, c *Daemon, req *api.ServicesRequest) ([]api.ServiceEntry, error) {
	res, err := Call(cmd, c, api.CallServices, req)
	return res.Services, err
}

func Tasks(cmd *cobra.Command, c *Daemon, req *api.TasksRequest) ([]api.TaskEntry, error) {
	res, err := Call(cmd, c, api.CallTasks, req)
	return res.Tasks, err
}
