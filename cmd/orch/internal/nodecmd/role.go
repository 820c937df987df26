package nodecmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// newRoleCommand returns a command that gives each node a role.
func newRoleCommand(c *cli.Daemon, use, short, long string, role api.Role) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use: use + " NODE...", Short: short, Long: long,
		Args: cli.SomeArgs("names or IDs of nodes"),
		RunE: func(cmd *cobra.Command, args []string) error {
			args, err := cli.WithSelf(cmd, c, args)
			if err != nil {
				return err
			}
			warnings := demotionWarnings(cmd, c, args, role)
			for _, node := range args {
				if err := setRole(cmd, c, node, role, detach); err != nil {
					return err
				}
			}
			cli.PrintWarnings(cmd, warnings)
			return nil
		},
	}
	cli.DefineWait(cmd, &detach)
	return cmd
}

func newPromoteCommand(c *cli.Daemon) *cobra.Command {
	return newRoleCommand(c, "promote", "Promote one or more nodes to manager",
		"Promote one or more nodes to manager. A node first copies the cluster's state, and then gets a\nvote. Its tasks keep running.",
		api.RoleManager)
}

func newDemoteCommand(c *cli.Daemon) *cobra.Command {
	return newRoleCommand(c, "demote", "Demote one or more nodes from manager",
		"Demote one or more nodes from manager to worker. A leader transfers leadership first. Tasks keep\nrunning. The command is refused if the remaining managers would have no quorum.",
		api.RoleWorker)
}

// setRole gives a node a role, and waits until the node has it.
func setRole(cmd *cobra.Command, c *cli.Daemon, node string, role api.Role, detach bool) error {
	if err := updateNode(cmd, c, &api.UpdateNodeRequest{Node: node, Role: role}); err != nil || detach {
		return err
	}
	progress := promotion
	if role == api.RoleWorker {
		progress = demotion
	}
	return cli.Follow(cmd, func() (string, bool, error) { return progress(cmd, c, node) })
}

func promotion(cmd *cobra.Command, c *cli.Daemon, node string) (line string, done bool, _ error) {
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
}

func demotion(cmd *cobra.Command, c *cli.Daemon, node string) (line string, done bool, _ error) {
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
}

// demotionWarnings warns if giving some nodes a role leaves two managers. It must run before the change, because a daemon
// that has demoted itself lists no nodes. The change itself reports any error.
func demotionWarnings(cmd *cobra.Command, c *cli.Daemon, nodes []string, role api.Role) []string {
	if role != api.RoleWorker {
		return nil
	}
	named, _ := cli.Nodes(cmd, c, nodes...)
	if len(managerIDs(named)) == 0 {
		return nil
	}
	all, _ := cli.Nodes(cmd, c)
	if left := lists.Without(managerIDs(all), managerIDs(named)); len(left) != 2 {
		return nil
	}
	return []string{"two managers are left, so the cluster has no leader if either fails: run `orch node promote` for a third"}
}

func managerIDs(nodes []api.NodeEntry) (ids []api.NodeID) {
	for _, n := range nodes {
		if n.Role == api.RoleManager {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// roleUndone is the error of a command whose node has its earlier role again.
func roleUndone(n *api.Node, command string) error {
	return fmt.Errorf("%s is a %s again, because another command has changed it: keep that role, or run `orch node %s %[1]s`", n.Hostname, n.Role, shell.Word(command))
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
