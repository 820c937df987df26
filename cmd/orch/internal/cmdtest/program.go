// Package cmdtest runs command lines against fake clusters, for the tests of the command packages.
package cmdtest

import (
	"bytes"
	"context"
	"os"
	"testing"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
)

// Program makes the root command. Each command line gets a new one, because commands keep the values of their flags.
type Program func() *cobra.Command

// With returns orch with only these commands. It has no default socket, so a test must name its daemon.
func With(commands ...func(*cli.Daemon) *cobra.Command) Program {
	return func() *cobra.Command {
		c := &cli.Daemon{}
		root := cli.NewRoot(c)
		root.Args = refuseMissingCommand
		for _, newCommand := range commands {
			root.AddCommand(newCommand(c))
		}
		return root
	}
}

// refuseMissingCommand panics for a command that With did not get. An error could pass for the one that a test expects.
func refuseMissingCommand(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		panic("cmdtest.With did not get the command " + args[0])
	}
	return nil
}

// Root returns a new root command.
func (p Program) Root() *cobra.Command { return p() }

// Output runs a command line, and returns its standard output and standard error as one text.
func (p Program) Output(args ...string) (string, error) {
	var out bytes.Buffer
	root := p.Root()
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(args)
	err := root.Execute()
	return out.String(), err
}

// Run runs a command line with files as standard output and standard error, and returns their content.
func (p Program) Run(t *testing.T, ctx context.Context, args ...string) (stdout, stderr string, status int) {
	t.Helper()
	var files [2]*os.File
	for i := range files {
		var err error
		if files[i], err = os.CreateTemp(t.TempDir(), ""); err != nil {
			t.Fatal(err)
		}
		defer files[i].Close()
	}
	status = p.RunOn(ctx, args, files[0], files[1])
	var texts [2]string
	for i, f := range files {
		text, err := os.ReadFile(f.Name())
		if err != nil {
			t.Fatal(err)
		}
		texts[i] = string(text)
	}
	return texts[0], texts[1], status
}

// RunOn runs a command line as the program does, and returns the exit status.
func (p Program) RunOn(ctx context.Context, args []string, stdout, stderr *os.File) int {
	return cli.RunOn(ctx, p.Root(), args, stdout, stderr)
}
