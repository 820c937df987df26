package stackcmd

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/logs"
	"github.com/orch-dev/orch/pkg/api"
)

func newLogsCommand(c *cli.Daemon) *cobra.Command {
	l := &logs.Flags{}
	cmd := &cobra.Command{
		Use:   "logs STACK [SERVICE...]",
		Short: "Fetch the logs of a stack",
		Long: `Fetch the logs of a stack, or of some of its services, also of ended tasks and removed services.

` + logs.Help,
		Example: `  orch stack logs --follow --tail 20 blog
  orch stack logs --since 1h blog web db`,
		Args: cli.SomeArgs("the name of a stack, and of services"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return logs.Print(cmd, c, l, api.CallStackLogs, func(options api.LogOptions) *api.StackLogsRequest {
				return &api.StackLogsRequest{Stack: args[0], Services: args[1:], Options: options}
			})
		},
	}
	l.Define(cmd)
	return cmd
}
