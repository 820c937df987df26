//go:build !linux

package httpcmd

import "github.com/spf13/cobra"

// newServeCommand returns a command that only has its name: the front door runs on nodes.
func newServeCommand() *cobra.Command { return &cobra.Command{Use: "serve", Hidden: true} }
