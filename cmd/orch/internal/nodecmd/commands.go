// Package nodecmd is `orch node`, except for `orch node add`, which is in package setup.
package nodecmd

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/cmd/orch/internal/doctorcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/cmd/orch/internal/setup"
	"github.com/orch-dev/orch/cmd/orch/internal/volumecmd"
	"github.com/orch-dev/orch/pkg/api"
)

func NewCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewGroup("node", "Manage nodes", "Manage nodes. The name self stands for the node that the command talks to.",
		setup.NewAddCommand(c, doctorcmd.CheckNewNodes),
		newListCommand(c),
		inspect.NewCommand(Kind(c)),
		newTasksCommand(c), newUpdateCommand(c),
		newPromoteCommand(c), newDemoteCommand(c), newDrainCommand(c), newActivateCommand(c), newRemoveCommand(c))
}

func newUpdateCommand(c *cli.Daemon) *cobra.Command {
	req := &api.UpdateNodeRequest{}
	var add []string
	cmd := &cobra.Command{
		Use:     "update NODE",
		Short:   "Update a node",
		Example: "  orch node update --label-add disk=ssd n3",
		Args:    cli.ExactArgs(1, "the name or ID of a node"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			req.Node = args[0]
			if req.AddLabels, err = cliflag.KeyValues("label-add", add); err != nil {
				return err
			}
			if req.Availability == api.AvailabilityDrain {
				d := drain{detach: true}
				return d.run(cmd, c, *req, args)
			}
			warnings := demotionWarnings(cmd, c, args, req.Role)
			if err := updateNode(cmd, c, req); err != nil {
				return err
			}
			cli.PrintWarnings(cmd, warnings)
			return nil
		},
	}
	cmd.Flags().StringVar((*string)(&req.Role), "role", "", "worker or manager (orch node promote and demote also wait for it)")
	cmd.Flags().StringVar((*string)(&req.Availability), "availability", "", "active, pause (no new tasks) or drain (its tasks move elsewhere)")
	cmd.Flags().StringArrayVar(&add, "label-add", nil, "set the label `KEY=VALUE`")
	cmd.Flags().StringArrayVar(&req.RemoveLabels, "label-rm", nil, "remove the label `KEY`")
	cli.DefineYes(cmd)
	return cli.WithAccept(cmd)
}

func updateNode(cmd *cobra.Command, c *cli.Daemon, req *api.UpdateNodeRequest) error {
	names, err := cli.WithSelf(cmd, c, []string{req.Node})
	if err != nil {
		return err
	}
	req.Node = names[0]
	res, err := cli.Call(cmd, c, api.CallUpdateNode, req)
	cli.PrintWarnings(cmd, res.Warnings)
	return err
}

func newActivateCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewEachCommand("activate NODE...", "Allow new tasks on one or more drained or paused nodes", "names or IDs of nodes", func(cmd *cobra.Command, node string) (string, error) {
		return "", updateNode(cmd, c, &api.UpdateNodeRequest{Node: node, Availability: api.AvailabilityActive})
	})
}

func newRemoveCommand(c *cli.Daemon) *cobra.Command {
	req := api.RemoveNodeRequest{}
	cmd := cli.NewEachCommand("rm NODE...", "Remove lost nodes from the cluster, or retire a running one", "names or IDs of nodes", func(cmd *cobra.Command, node string) (string, error) {
		names, err := cli.WithSelf(cmd, c, []string{node})
		if err != nil {
			return "", err
		}
		req.Node = names[0]
		_, err = cli.Call(cmd, c, api.CallRemoveNode, &req)
		return node, err
	})
	cmd.Long = `Remove one or more lost nodes from the cluster. Their certificates are revoked. If a removed
machine returns, run orch leave --force there.

The command is refused if volumes of services exist only on the node: --abandon-volumes or
--await-volumes says what happens to their tasks.

To retire a running node, give --drain. Its volumes and tasks move, as with orch node drain
--move-volumes, and it leaves, as with orch leave. For a manager, a worker is promoted first, unless
the number of managers is even. The command changes nothing if no worker can be promoted, or if data
in a directory or an anonymous volume would stay behind. If it is interrupted, run it again.

After a break-in, give --compromised. It locks the node out, and then replaces the join tokens, the
gossip key and the certificates of host names. For a present or former manager it also replaces the
CA and the ACME account, and ends all sign-ins. The command shows who loses access, and asks first.
It ends with a list of what only you can replace.

--compromised also takes a node that is up or removed already, and abandons no volume. Name all
compromised nodes in one command. If the command is interrupted, run it again.`
	cmd.Example = "  orch node rm n3\n  orch node rm --drain --plan n3\n  orch node rm --drain n3\n  orch node rm --compromised n2"
	cmd.Flags().BoolVarP(&req.Force, "force", "f", false, "also remove nodes that are up")
	volumecmd.DefineFate(cmd, &req.Volumes)
	cli.AskFirst(cmd, "Remove {} from the cluster for good?")
	defineCompromised(cmd, c)
	defineRetire(cmd, c)
	return cli.WithAccept(cli.WithTimeout(cmd))
}
