// Command orch is the command line, and the daemon that runs on every node and answers it.
//
// commands.go lists all commands, and says how to add one. The groups of commands and their libraries are in
// internal/.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	terminal.Prepare(os.Stdout, os.Stderr)
	status := cli.RunOn(ctx, newRootCommand(), os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(status)
}
