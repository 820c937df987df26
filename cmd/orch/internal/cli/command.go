package cli

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/base/input"
)

// NewGroup returns a command that only has subcommands.
func NewGroup(use, short, long string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Long: long,
		Args: NoSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(commands...)
	return cmd
}

// WrongArgs returns the error for wrong arguments; takes describes the right ones.
func WrongArgs(cmd *cobra.Command, takes string) error {
	return fmt.Errorf("%s takes %s (see `%s --help`)", cmd.CommandPath(), takes, cmd.CommandPath())
}

// ArgsIf refuses arguments that are not valid; takes describes the right ones in the error message.
func ArgsIf(takes string, valid func(args []string) bool) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if !valid(args) {
			return WrongArgs(cmd, takes)
		}
		return nil
	}
}

// NoArgs refuses any argument.
var NoArgs = ExactArgs(0, "no arguments")

// RangeArgs requires least to most arguments; takes describes them in the error message.
func RangeArgs(least, most int, takes string) cobra.PositionalArgs {
	return ArgsIf(takes, func(args []string) bool { return least <= len(args) && len(args) <= most })
}

// ExactArgs requires n arguments.
func ExactArgs(n int, takes string) cobra.PositionalArgs { return RangeArgs(n, n, takes) }

// AtLeastArgs requires at least n arguments.
func AtLeastArgs(n int, takes string) cobra.PositionalArgs { return RangeArgs(n, math.MaxInt, takes) }

// SomeArgs requires at least one argument.
func SomeArgs(takes string) cobra.PositionalArgs { return AtLeastArgs(1, takes) }

// NewEachCommand returns a command that calls do for each argument, and prints the line that do
// returns. It continues after an error, but not after an interrupt.
func NewEachCommand(use, short, takes string, do func(cmd *cobra.Command, arg string) (line string, err error)) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: SomeArgs(takes),
		RunE: func(cmd *cobra.Command, args []string) error {
			var errs []error
			for _, arg := range args {
				line, err := do(cmd, arg)
				if err == nil && line != "" {
					fmt.Fprintln(cmd.OutOrStdout(), line)
				}
				errs = append(errs, err)
				if err != nil && cmd.Context().Err() != nil {
					break
				}
			}
			return errors.Join(errs...)
		},
	}
}

// PrintWarnings prints each warning to standard error.
func PrintWarnings[T any](cmd *cobra.Command, warnings []T) {
	for _, w := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", WithLocalPages(fmt.Sprint(w)))
	}
}

// ReadInput reads a file, or standard input if its name is "-", up to a size.
func ReadInput(stdin io.Reader, name string, most int) ([]byte, error) {
	if name == "-" {
		return input.Read(stdin, "standard input", most)
	}
	return input.ReadFile(name, most)
}
