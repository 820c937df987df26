package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
)

// Scope holds the flags that choose the nodes to ask.
type Scope struct {
	Node string
	All  bool
}

// Define adds --node, and --all with its default.
func (s *Scope) Define(cmd *cobra.Command, all bool) {
	cmd.Flags().BoolVarP(&s.All, "all", "a", all, "ask all nodes, as always with a context; --all=false asks only this one, which needs no manager")
	cmd.Flags().StringVar(&s.Node, "node", "", "ask one `node`, by name or ID")
}

// Gather returns the responses of the nodes in scope, and prints which nodes do not respond. The procedure own
// asks only the local node; all makes a manager ask the nodes.
func Gather[Req, Res any](cmd *cobra.Command, c *Daemon, s *Scope, own api.UnaryCall[Req, Res], all api.UnaryCall[api.Ask[Req], api.Answers[Res]], req *Req) (*api.Answers[Res], error) {
	remote, err := c.Remote()
	if err != nil {
		return nil, err
	}
	if !s.All && s.Node == "" && !remote {
		if cmd.Flags().Changed("consistent") {
			return nil, errors.New("this command shows what the node itself knows, without asking the leader: leave out --consistent")
		}
		info, err := Call(cmd, c, api.CallInfo, &api.Empty{})
		if err != nil {
			return nil, err
		}
		res, err := Call(cmd, c, own, req)
		if err != nil {
			return nil, err
		}
		return &api.Answers[Res]{Nodes: []api.Answer[Res]{{Node: info.Node.ID, Hostname: info.Node.Hostname, Addr: info.Node.Addr, Answer: res}}}, nil
	}
	answers, err := Call(cmd, c, all, &api.Ask[Req]{Node: s.Node, Request: *req})
	if err != nil {
		return nil, err
	}
	for _, a := range answers.Nodes {
		if a.Answer == nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "orch: %s %s\n", a.Hostname, a.Error)
		}
	}
	return answers, nil
}
