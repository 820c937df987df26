package contextcmd

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/cmd/orch/internal/imagecmd"
	"github.com/orch-dev/orch/cmd/orch/internal/nodecmd"
	"github.com/orch-dev/orch/cmd/orch/internal/stackcmd"
)

// orch has the commands that these tests run.
var orch = cmdtest.With(newCommandOfNode, nodecmd.NewCommand, imagecmd.NewCommand, stackcmd.NewDeployCommand)

// newCommandOfNode returns `orch context` for a machine that has the usual socket.
func newCommandOfNode(c *cli.Daemon) *cobra.Command {
	c.LocalSocket, c.LocalState = "/run/orch/orch.sock", "." // a directory that exists
	return NewCommand(c)
}
