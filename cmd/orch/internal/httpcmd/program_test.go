package httpcmd_test

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cacmd"
	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clustercmd"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/cmd/orch/internal/httpcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/servicecmd"
)

// orch has the commands that these tests run.
var orch = cmdtest.With(httpcmd.NewCommand, newClusterCommand, cacmd.NewCommand, servicecmd.NewCommand)

func newClusterCommand(c *cli.Daemon) *cobra.Command { return clustercmd.NewCommand(c, "0.0.0") }
