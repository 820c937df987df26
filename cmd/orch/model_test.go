//go:build linux

package main

import (
	"context"
	"io"
	"testing"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/attach"
	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/model"
)

// TestModel is in this package because the model types real commands. docs/maintainers/proof.md describes it.
func TestModel(t *testing.T) { model.Test(t, runInModel) }

func runInModel(ctx context.Context, daemon *rpc.Client, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	// Cobra keeps the flags' completions for good, and with them the whole day.
	root := newCommands(cli.NewDaemon(daemon), func(*cobra.Command, *cli.Daemon) {})
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	return cli.Run(attach.WithoutSignals(ctx), root, args)
}
