package nodecmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
)

// newChangeCommand returns a command that applies a change to each node, and then follows
// its progress.
func newChangeCommand(c *cli.Daemon, use, short, long string, change api.UpdateNodeRequest, progress func(cmd *cobra.Command, node string) (line string, done bool, err error)) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use: use + " NODE...", Short: short, Long: long,
		Args: cli.SomeArgs("names or IDs of nodes"),
		RunE: func(cmd *cobra.Command, args []string) error {
			args, err := cli.WithSelf(cmd, c, args)
			if err != nil {
				return err
			}
			for _, node := range args {
				change.Node = node
				if err := updateNode(cmd, c, &change); err != nil {
					return err
				}
				if detach {
					continue
				}
				if err := cli.Follow(cmd, func() (string, bool, error) { return progress(cmd, node) }); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cli.DefineWait(cmd, &detach)
	return cmd
}

func newPromoteCommand(c *cli.Daemon) *cobra.Command {
	return newChangeCommand(c, "promote", "Promote one or more nodes to manager",
		"Promote one or more nodes to manager. A node first copies the cluster's state, and then gets a\nvote. Its tasks keep running.",
		api.UpdateNodeRequest{Role: api.RoleManager}, func(cmd *cobra.Command, node string) (string, bool, error) {
			found, err := cli.Nodes(cmd, c, node)
			if err != nil {
				return "", false, err
			}
			if found[0].Role != api.RoleManager {
				return "", false, roleUndone(&found[0].Node, "promote")
			}
			if found[0].Voter {
				return found[0].Hostname + " is a manager", true, nil
			}
			return found[0].Hostname + " copies the cluster's state", false, nil
		})
}

func newDemoteCommand(c *cli.Daemon) *cobra.Command {
	return newChangeCommand(c, "demote", "Demote one or more nodes from manager",
		"Demote one or more nodes from manager to worker. A leader transfers leadership first. Tasks keep\nrunning. The command is refused if the remaining managers would have no quorum.",
		api.UpdateNodeRequest{Role: api.RoleWorker}, func(cmd *cobra.Command, node string) (string, bool, error) {
			found, err := cli.Nodes(cmd, c, node)
			if api.CodeOf(err) == api.CodeDenied {
				return demotedItself(cmd, c, node, err)
			}
			if err != nil {
				return "", false, err
			}
			if found[0].Role != api.RoleWorker {
				return "", false, roleUndone(&found[0].Node, "demote")
			}
			return found[0].Hostname + " is a worker", !found[0].Voter, nil
		})
}

// roleUndone is the error of a command whose node has its earlier role again.
func roleUndone(n *api.Node, command string) error {
	return fmt.Errorf("%s is a %s again, because another command has changed it: keep that role, or run `orch node %s %[1]s`", n.Hostname, n.Role, command)
}

// demotedItself reports progress when the daemon refuses to list nodes because it was demoted
// itself. If another node was to be demoted, it returns the refusal.
func demotedItself(cmd *cobra.Command, c *cli.Daemon, node string, refusal error) (line string, done bool, err error) {
	info, err := cli.Call(cmd, c, api.CallInfo, &api.Empty{})
	if err != nil {
		return "", false, err
	}
	self := &info.Node
	if self.Hostname != node && !strings.HasPrefix(string(self.ID), node) {
		return "", false, refusal
	}
	return self.Hostname + " is a worker", self.Role == api.RoleWorker, nil
}
