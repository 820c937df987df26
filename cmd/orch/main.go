// Command orch is the command line, and the daemon that runs on every node and answers it.
//
// commands.go lists all commands, and says how to add one. The libraries that commands use are in
// internal/.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	terminal.Prepare(os.Stdout, os.Stderr)
	status := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(status)
}

// run runs a command line and returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr *os.File) int {
	root := newRootCommand()
	root.SetOut(terminal.Writer{File: stdout})
	root.SetErr(terminal.Writer{File: stderr})
	return runRoot(ctx, root, args)
}

// runRoot is run for a command whose input and output are set.
func runRoot(ctx context.Context, root *cobra.Command, args []string) int {
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if exit, ok := errors.AsType[cli.ExitError](err); ok {
		root.PersistentPostRun(cmd, nil) // renews the context; cobra skips it after any error, but this one is a result
		return int(exit)
	}
	if err == nil {
		return 0
	}
	fmt.Fprintln(root.ErrOrStderr(), "orch:", cli.WithLocalPages(err.Error()))
	if failed, ok := errors.AsType[cli.Failure](err); ok {
		return failed.Status
	}
	if path := cmd.CommandPath(); path == "orch exec" || path == "orch run" {
		return 125 // as with Docker: other values are the program's
	}
	return 1
}
