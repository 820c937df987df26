package servicecmd

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/httpcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/logs"
	"github.com/orch-dev/orch/pkg/api"
)

func newLogsCommand(c *cli.Daemon) *cobra.Command {
	l, access := &logs.Flags{}, &httpcmd.AccessFlags{}
	cmd := &cobra.Command{
		Use:   "logs SERVICE|TASK",
		Short: "Fetch the logs of a service or task",
		Long: `Fetch the logs of a service, including those of tasks that have ended, or of one task. A name such
as blog_web.1 means all tasks of this replica.

` + logs.Help,
		Example: `  orch service logs --follow --tail 20 blog_web
  orch service logs --since 2026-01-31T13:30 --until 2026-01-31T14:00 blog_web
  orch service logs --since 12h --grep '(?i)error|panic' blog_web
  orch service logs --access --follow blog_web    # requests to its host names`,
		Args: cli.ExactArgs(1, "the name or ID of a service or task"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if l.Show, err = access.Printer(cmd); err != nil {
				return err
			}
			return logs.Print(cmd, c, l, api.CallServiceLogs, func(options api.LogOptions) *api.ServiceLogsRequest {
				return &api.ServiceLogsRequest{Service: args[0], Options: options, Access: access.On}
			})
		},
	}
	l.Define(cmd)
	access.Define(cmd)
	return cmd
}
