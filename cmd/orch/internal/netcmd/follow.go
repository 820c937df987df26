package netcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/retry"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// follower prints rows as they change, until it is interrupted.
type follower struct {
	on    bool
	every time.Duration
}

func (f *follower) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&f.on, "follow", "f", false, "follow changes; with --format json, one object per line")
	cmd.Flags().DurationVar(&f.every, "every", time.Second, "with --follow: interval between two queries")
}

// follow asks for rows repeatedly, and prints rows that are new or have changed. changed returns
// what identifies a row, and the value that is compared with the previous answer's.
func (f *follower) follow(cmd *cobra.Command, format string, heading []string, ask func() ([][]string, error), changed func(row []string) (key, value string)) error {
	if f.every < 100*time.Millisecond {
		return fmt.Errorf("--every %v: give 100ms or more", f.every)
	}
	print, err := table.Stream(cmd.OutOrStdout(), format, heading)
	if err != nil {
		return err
	}
	var known map[string]string
	for {
		rows, err := ask()
		if err != nil {
			return retry.UnlessInterrupted(cmd.Context(), err)
		}
		current := make(map[string]string)
		for _, row := range rows {
			key, value := changed(row)
			current[key] = value
			if before, ok := known[key]; ok && before == value {
				continue
			}
			if err := print(row, asObject(heading, row)); err != nil {
				return err
			}
		}
		known = current
		if !wait.Sleep(cmd.Context(), f.every) {
			return nil
		}
	}
}

// asObject returns a row's cells by the names in the heading.
func asObject(heading, row []string) map[string]string {
	object := make(map[string]string)
	for i, cell := range row {
		object[strings.ToLower(heading[i])] = cell
	}
	return object
}
