package clustercmd

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
)

func NewUnlockCommand(c *cli.Daemon) *cobra.Command {
	return &cobra.Command{
		Use:   "unlock",
		Short: "Unlock this manager after a restart",
		Long:  "Unlock this manager after a restart. The command asks for the unlock key, or reads it from standard\ninput.",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			key, err := readKey(cmd.InOrStdin(), cmd.ErrOrStderr(), "Unlock key")
			if err != nil {
				return err
			}
			_, err = cli.Call(cmd, c, api.CallUnlock, &api.UnlockRequest{Key: key})
			return err
		},
	}
}

// maxKeyText is the maximum length of a text with a key.
const maxKeyText = 4 << 10

// readKey prompts for a key on a terminal, without echo. Elsewhere it reads up to the line with the key, so it
// takes the saved output of `orch cluster backup-key`.
func readKey(in io.Reader, prompt io.Writer, what string) (string, error) {
	if terminal.Is(in) {
		fmt.Fprint(prompt, what, ": ")
		key, err := term.ReadPassword(int(in.(*os.File).Fd()))
		fmt.Fprintln(prompt)
		return string(key), err
	}
	var first string
	lines := bufio.NewScanner(io.LimitReader(in, maxKeyText))
	for lines.Scan() {
		line := strings.TrimSpace(lines.Text())
		if _, err := seal.ParseUnlockKey(line); err == nil {
			return line, nil
		}
		first = cmp.Or(first, line)
	}
	if err := lines.Err(); err != nil {
		return "", fmt.Errorf("read the key: %w", err)
	}
	return first, nil // the daemon says what is wrong with it
}

func NewUnlockKeyCommand(c *cli.Daemon) *cobra.Command {
	return newKeyCommand("unlock-key", "Print the key that unlocks managers after a restart",
		"replace the key; managers that are down need the old one once more",
		printUnlockKey, func(cmd *cobra.Command, rotate bool) (string, error) {
			res, err := cli.Call(cmd, c, api.CallUnlockKey, &api.UnlockKeyRequest{Rotate: rotate})
			return res.Key, err
		})
}

// newKeyCommand returns a command that prints a key: with an explanation, or alone (--quiet).
func newKeyCommand(use, short, rotation string, explain func(out io.Writer, key string), get func(cmd *cobra.Command, rotate bool) (string, error)) *cobra.Command {
	var quiet, rotate bool
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			key, err := get(cmd, rotate)
			if err != nil {
				return err
			}
			if quiet {
				explain = func(out io.Writer, key string) { fmt.Fprintln(out, key) }
			}
			explain(cmd.OutOrStdout(), key)
			return nil
		},
	}
	cmd.Flags().BoolVar(&rotate, "rotate", false, rotation)
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "only print the key")
	return cmd
}

func printUnlockKey(out io.Writer, key string) {
	fmt.Fprintf(out, "To unlock a manager after it restarts, run `orch unlock` on it and enter this key:\n\n    %s\n\n", key)
	fmt.Fprintln(out, "Store the key outside of the managers: without it, a restarted manager cannot rejoin.")
}
