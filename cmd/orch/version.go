package main

import (
	"fmt"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/packages"
)

// release is the version number of orch. The packages take it from `orch version`. It has three numbers, because Go
// takes no other tag as a module's version.
const release = "0.7.0"

var (
	// commit is set by make. A program from `go build` or `go install` finds it in its build information.
	commit string
	// version is RELEASE+COMMIT, unless the linker sets it. Builds of different commits must differ: the
	// cluster replaces the containers that run orch's own program when the nodes' version changes.
	version string
)

func init() {
	if version == "" {
		info, _ := debug.ReadBuildInfo()
		version = versionOf(commit, info)
	}
}

// versionOf returns the release alone if neither commit nor info names the source.
func versionOf(commit string, info *debug.BuildInfo) string {
	if commit == "" && info != nil {
		commit = packages.CommitOf(info.Main.Version)
	}
	if commit == "" {
		return release
	}
	return release + "+" + commit
}

func newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "orch version", version)
			return err
		},
	}
}
