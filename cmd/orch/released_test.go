package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/released"
)

// Scripts rely on every command, flag and column that was released: testdata/released.txt
// lists them.
func TestReleasedCommandsStay(t *testing.T) {
	released.Hold(t, "testdata/released.txt", surface(t))
}

// surface lists the commands with their aliases, their flags (name, short name, type, default), the keys of
// their filters and the columns of their tables.
func surface(t *testing.T) (lines []string) {
	t.Setenv("HOME", t.TempDir())
	host := "unix://" + clitest.ServeLocal(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rpc.IsStream(r) { // the commands would ask again for a broken stream, until their time is up
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		if r.URL.Path == api.CallLeader.Path {
			_ = json.NewEncoder(w).Encode(api.ClusterProtocol{Lowest: api.ThisProtocol})
			return
		}
		_, _ = io.WriteString(w, "{}")
	}))
	everyCommand(newRootCommand(), func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		lines = append(lines, path)
		for _, alias := range cmd.Aliases {
			lines = append(lines, path+": alias "+alias)
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			name := "--" + f.Name
			if f.Shorthand != "" {
				name += " -" + f.Shorthand
			}
			lines = append(lines, fmt.Sprintf("%s %s %s %q", path, name, f.Value.Type(), defaultOf(f)))
			for _, key := range f.Annotations[filter.Choices] {
				lines = append(lines, path+": filter "+key)
			}
		})
		if format := cmd.Flag("format"); format == nil || format.DefValue != "table" {
			return
		}
		for _, args := range [][]string{nil, {"a"}, {"192.0.2.1", "80"}} {
			if cmd.ValidateArgs(args) != nil {
				continue
			}
			var out bytes.Buffer
			root := newRootCommand()
			root.SetOut(&out)
			root.SetErr(io.Discard)
			root.SetArgs(slices.Concat(strings.Fields(path)[1:], args, []string{"--host", host}))
			_ = root.ExecuteContext(t.Context()) // some need more than an empty answer
			heading, _, _ := strings.Cut(out.String(), "\n")
			for column := range strings.SplitSeq(heading, "   ") {
				if column = strings.TrimSpace(column); column != "" && column == strings.ToUpper(column) {
					lines = append(lines, fmt.Sprintf("%s: column %s", path, column))
				}
			}
		}
	})
	return lines
}
