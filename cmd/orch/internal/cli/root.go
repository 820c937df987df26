package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
)

// NewRoot returns the command orch with the flags that all commands have, and without subcommands.
func NewRoot(c *Daemon) *cobra.Command {
	root := NewGroup("orch", "", "")
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetFlagErrorFunc(FlagError)
	c.Define(root)
	return root
}

// Run runs a command line below root, prints its error, and returns the exit status.
func Run(ctx context.Context, root *cobra.Command, args []string) int {
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if exit, ok := errors.AsType[ExitError](err); ok {
		root.PersistentPostRun(cmd, nil) // renews the context; cobra skips it after any error, but this one is a result
		return int(exit)
	}
	if err == nil {
		return 0
	}
	fmt.Fprintln(root.ErrOrStderr(), "orch:", WithLocalPages(err.Error()))
	if failed, ok := errors.AsType[Failure](err); ok {
		return failed.Status
	}
	if path := cmd.CommandPath(); path == "orch exec" || path == "orch run" {
		return 125 // as with Docker: other values are the program's
	}
	return 1
}

// RunOn is Run with files as standard output and standard error. It keeps the output from steering a terminal.
func RunOn(ctx context.Context, root *cobra.Command, args []string, stdout, stderr *os.File) int {
	root.SetOut(terminal.Writer{File: stdout})
	root.SetErr(terminal.Writer{File: stderr})
	return Run(ctx, root, args)
}
