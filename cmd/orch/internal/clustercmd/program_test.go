package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
)

// orch has the commands that these tests run.
var orch = cmdtest.With(newTestCommand, NewInfoCommand)

func newTestCommand(c *cli.Daemon) *cobra.Command { return NewCommand(c, "0.0.0") }
