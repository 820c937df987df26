package clustercmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/cmd/orch/internal/volumecmd"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func NewLeaveCommand(c *cli.Daemon) *cobra.Command {
	req := &api.LeaveRequest{}
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Leave the cluster",
		Long: `Leave the cluster. This node's tasks move elsewhere first: each stops once its replacement
runs. A manager is demoted, and a leader transfers leadership. Named volumes and images stay on the
machine.

The command is refused if the remaining managers would have no quorum. It is also refused if volumes
of services exist only on this node: --abandon-volumes or --await-volumes says what happens to their
tasks.

With --force, tasks stop at once, and the node leaves even if no manager answers or the cluster
loses its quorum. Volumes are still checked.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := c.Client()
			if err != nil {
				return err
			}
			return rpc.Follow(cmd.Context(), client, api.CallLeave, req, func(p *api.LeaveProgress) error {
				if p.Warning != "" {
					fmt.Fprintln(cmd.ErrOrStderr(), "orch: warning:", p.Warning)
				}
				if p.Line != "" {
					terminal.ShowLine(cmd.OutOrStdout(), humanize.FirstLine(p.Line), p.Left)
				}
				return nil
			})
		},
	}
	cmd.Flags().BoolVarP(&req.Force, "force", "f", false, "leave at once, whatever the state of the cluster")
	cmd.Flags().BoolVar(&req.Purge, "purge", false, "also remove eBPF programs and maps, and restore changed kernel settings; otherwise the next join reuses them")
	volumecmd.DefineFate(cmd, &req.Volumes)
	return cli.AskFirst(cli.WithTimeout(cmd), "Leave the cluster, and delete this node's identity and state?")
}
