//go:build !linux

package main

import (
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
)

// localSocket and localState are empty, because no daemon runs on this system.
const localSocket, localState = "", ""

func newDaemonCommand() *cobra.Command {
	return &cobra.Command{Use: "daemon", Short: "Run this node's daemon"}
}

func newMigrateCommand(*cli.Daemon) *cobra.Command {
	return &cobra.Command{Use: "migrate", Short: "Move stacks from a Docker Swarm on the same machines to orch"}
}

func addHiddenCommands(*cobra.Command) {}
