package contextcmd

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestFirstContextIsSelected(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv(cli.ContextVariable, "")
	laptop, file := cmdtest.With(NewCommand), clitest.UserFile(t, "vera")
	for _, step := range [][2]string{
		{"context create work --from " + file, "work is the current context.\n"},
		{"context create play --from " + file, "To use it"},
		{"context show", "work\n"},
	} {
		if out, err := laptop.Output(strings.Fields(step[0])...); err != nil || !strings.HasPrefix(out, step[1]) {
			t.Errorf("orch %s: %q, %v; want %q", step[0], out, err, step[1])
		}
	}
}

func TestRemoteDeployKnowsItsCluster(t *testing.T) {
	mux := rpc.NewMux()
	clitest.ServeCluster(mux, "staging")
	access, err := json.Marshal(serveManager(t, mux))
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{"HOME": t.TempDir(), cli.HostVariable: "", cli.ContextVariable: "", contexts.Variable: string(access)} {
		t.Setenv(name, value)
	}
	for name, content := range map[string]string{
		"compose.yaml": "{x-orch: {cluster: production}, services: {web: {image: i, restart: always}}}",
		"ci.orch":      string(access),
		"work.env":     "ORCH_CONTEXT=work",
	} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := orch.Output("context", "create", "work", "--from", "ci.orch"); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"":                                   "but ORCH_ACCESS belongs to the cluster staging.\nTo reach production, set ORCH_ACCESS",
		"--context work --env-file work.env": "but the context work belongs to the cluster staging.\nTo reach production, give --context",
		"--env-file work.env":                "work.env sets ORCH_CONTEXT=work, but",
	} {
		if _, err := orch.Output(strings.Fields("deploy shop " + args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", args, err, want)
		}
	}
}
