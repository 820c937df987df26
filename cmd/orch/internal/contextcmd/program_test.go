package contextcmd

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/cmd/orch/internal/imagecmd"
	"github.com/orch-dev/orch/cmd/orch/internal/nodecmd"
)

// orch has the commands that these tests run.
var orch = cmdtest.With(newCommandOfNode, nodecmd.NewCommand, imagecmd.NewCommand)

// newCommandOfNode returns `orch context` for a machine that has the usual socket.
func newCommandOfNode(c *cli.Daemon) *cobra.Command {
	c.LocalSocket = "/run/orch/orch.sock"
	return NewCommand(c)
}
