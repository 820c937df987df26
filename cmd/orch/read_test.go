package main

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Every command that reads passes on --stale and --consistent. Where the node itself answers, it
// refuses --consistent.
func TestReadsAskForTheirState(t *testing.T) {
	t.Chdir(t.TempDir())
	var asked []string
	var read api.Read
	host := "unix://" + clitest.ServeLocal(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := api.Procedures[r.URL.Path]
		asksWho := r.URL.Path == api.CallInfo.Path || r.URL.Path == api.CallLeader.Path // which node answers, with which version
		asksItself := asksWho && rpc.ReadOf(r) == api.ReadLeased
		if own := p.By == api.ByNode; p.Effect != api.Writes && r.URL.Path != api.CallSurvey.Path && !asksItself {
			asked = append(asked, r.URL.Path)
			if rpc.ReadOf(r) != read || own && read == api.ReadConsistent {
				t.Errorf("%s is called with %q, want %q", r.URL.Path, rpc.ReadOf(r), read)
			}
		}
		rpc.WriteError(w, r, api.Errorf(api.CodeInvalid, "enough"))
	}))
	everyCommand(newRootCommand(), func(cmd *cobra.Command) {
		group := strings.Fields(cmd.CommandPath() + " ")
		if cmd.HasSubCommands() || cmd.Hidden || slices.Contains([]string{"daemon", "guard", "man", "lab", "version", "context"}, group[1]) { // these call no daemon
			return
		}
		for _, args := range [][]string{nil, {"worker"}, {"a", "b"}} {
			if cmd.ValidateArgs(args) != nil {
				continue
			}
			for flag, wanted := range map[string]api.Read{"--stale": api.ReadStale, "--consistent": api.ReadConsistent} {
				read = wanted
				root := newRootCommand()
				root.SetOut(io.Discard)
				root.SetErr(io.Discard)
				root.SetArgs(slices.Concat(group[1:], args, []string{"--host", host, flag}))
				_ = root.ExecuteContext(t.Context())
			}
		}
	})
	if len(asked) < 40 {
		t.Errorf("only %q were asked", asked)
	}
}
