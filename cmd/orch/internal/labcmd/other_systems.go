//go:build !linux

package labcmd

import "github.com/spf13/cobra"

// NewCommand returns `orch lab` without its subcommands, which need Linux.
func NewCommand() *cobra.Command {
	return &cobra.Command{Use: "lab", Short: "Run a test cluster on this machine"}
}
