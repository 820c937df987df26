package main

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
)

// orch is the whole program.
var orch = cmdtest.Program(newRootCommand)

// everyCommand calls do for a command and all below it.
func everyCommand(cmd *cobra.Command, do func(*cobra.Command)) {
	do(cmd)
	for _, sub := range cmd.Commands() {
		everyCommand(sub, do)
	}
}

// The help and the README teach the same first steps: create a cluster, then deploy.
func TestHelpBeginsAsTheReadme(t *testing.T) {
	const steps = 2
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	help, err := orch.Output("--help")
	if err != nil {
		t.Fatal(err)
	}
	_, examples, _ := strings.Cut(help, "Examples:\n")
	want := commandsAfter("laptop$ ", string(readme))
	got := commandsAfter("  ", examples)
	if len(want) < steps || len(got) < steps {
		t.Fatalf("want at least %d commands in each; the README has %q, and the help %q", steps, want, got)
	}
	if diff := cmp.Diff(want[:steps], got[:steps]); diff != "" {
		t.Errorf("the first commands differ (-README +help):\n%s", diff)
	}
}

// commandsAfter returns the orch commands of the lines that start with a prompt, without their comments.
func commandsAfter(prompt, text string) (commands []string) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, prompt+"orch ") {
			command, _, _ := strings.Cut(line[len(prompt):], "#")
			commands = append(commands, strings.TrimSpace(command))
		}
	}
	return commands
}

// Help shows a word in backquotes as the name of the flag's value. A command there would read
// "--context orch context".
func TestFlagsHaveNoCommandsForValues(t *testing.T) {
	everyCommand(newRootCommand(), func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if name, _ := pflag.UnquoteUsage(f); strings.Contains(name, " ") {
				t.Errorf("%s: --%s %s", cmd.CommandPath(), f.Name, name)
			}
		})
	})
}

// Help fits a terminal of 100 columns.
func TestHelpFitsTheTerminal(t *testing.T) {
	everyCommand(newRootCommand(), func(cmd *cobra.Command) {
		for line := range strings.Lines(cmd.Short + "\n" + cmd.Long + "\n" + cmd.Example) {
			if len(strings.TrimSuffix(line, "\n")) > 100 {
				t.Errorf("%s: %q", cmd.CommandPath(), line)
			}
		}
	})
}

// An error about arguments names the arguments that the command expects.
func TestWrongArgumentsAreExplained(t *testing.T) {
	everyCommand(newRootCommand(), func(cmd *cobra.Command) {
		if cmd.HasSubCommands() || cmd.Name() == "daemon" || cmd.Name() == "guard" || cmd.Name() == "guard-pause" {
			return
		}
		for _, args := range [][]string{nil, {"a"}, strings.Fields("a b c d e f")} {
			if err := cmd.ValidateArgs(args); err != nil && !strings.Contains(err.Error(), " takes ") {
				t.Errorf("%s %s: %v", cmd.CommandPath(), args, err)
			}
		}
	})
}

// A misspelled subcommand fails, so that scripts notice.
func TestUnknownCommandsAreRefused(t *testing.T) {
	everyCommand(newRootCommand(), func(cmd *cobra.Command) {
		if cmd.HasParent() && cmd.HasSubCommands() && (!cmd.Runnable() || cmd.ValidateArgs([]string{"nonsense"}) == nil) { // cobra checks the root's
			t.Errorf("%s nonsense: shows help and succeeds", cmd.CommandPath())
		}
	})
}
