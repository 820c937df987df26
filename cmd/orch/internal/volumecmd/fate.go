package volumecmd

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
)

// DefineFate adds flags for volumes that exist only on a node that a command removes.
func DefineFate(cmd *cobra.Command, fate *api.VolumeFate) {
	var abandon, await bool
	cmd.Flags().BoolVar(&abandon, "abandon-volumes", false, "abandon volumes that exist only on a removed node: their tasks start elsewhere with empty ones")
	cmd.Flags().BoolVar(&await, "await-volumes", false, "keep the tasks of such volumes waiting until the node joins again")
	cmd.MarkFlagsMutuallyExclusive("abandon-volumes", "await-volumes")
	cmd.PreRun = func(*cobra.Command, []string) {
		switch {
		case abandon:
			*fate = api.VolumesAbandoned
		case await:
			*fate = api.VolumesAwaited
		}
	}
}
