package stackcmd

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/stackfiles"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
)

func newConfigCommand() *cobra.Command {
	var files stackfiles.Flags
	cmd := &cobra.Command{
		Use:   "config [-c FILE] [STACK]",
		Short: "Print the final configuration of a stack as JSON, without deploying it",
		Long: `Print the final configuration of a stack as JSON, without deploying it: files merged, variables
replaced, defaults added, and the content of secrets left out. This needs no cluster. The output is
not a compose file, so orch deploy cannot read it.

` + stackfiles.Help,
		Example: `  orch stack config -c compose.yaml blog
  orch stack config -c compose.yaml blog | jq '.services[].task.image'`,
		Args: stackArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			req, project, err := files.Load(cmd, args)
			if err != nil {
				return err
			}
			req.Variables = nil // no part of the configuration
			for i := range req.Files {
				if req.Files[i].Class == api.ClassSecret {
					req.Files[i].Data = nil
				}
			}
			return templates.PrintJSON(cmd.OutOrStdout(), struct {
				*api.DeployRequest
				Cluster string          `json:"cluster,omitempty"`
				Builds  []compose.Build `json:"builds,omitempty"`
			}{req, project.Cluster, project.Builds})
		},
	}
	files.Define(cmd)
	return cmd
}
