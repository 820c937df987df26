package stackcmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

// serveBuilder is a Docker Engine whose classic builder prints one step, and then this message.
func serveBuilder(t *testing.T, last string) {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case path.Base(r.URL.Path) == "build":
			fmt.Fprintln(w, `{"stream": "output of a step\n"}`, last)
		case path.Base(r.URL.Path) == "history", strings.HasSuffix(r.URL.Path, "/images/json"):
			fmt.Fprintln(w, "[]")
		default:
			fmt.Fprintf(w, `{"Os": "linux", "Arch": "amd64", "Id": "sha256:%064d"}`, 1)
		}
	}))
	t.Cleanup(engine.Close)
	t.Setenv("DOCKER_HOST", "tcp://"+engine.Listener.Addr().String())
	t.Setenv("DOCKER_BUILDKIT", "0")
}

func TestQuietBuild(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	f.Write(t, "Dockerfile", "FROM scratch")
	f.Write(t, "compose.yaml", "services: {web: {build: .}}")
	f.Answers.Store(api.CallImageHolders.Path, map[string][]string{"nodes": {"id-n1"}})
	for _, tt := range []struct {
		flags, last string
		status      int
		progress    bool
	}{
		{"-d", "", 0, true},
		{"-dq", "", 0, false},
		{"-dq", `{"errorDetail": {"message": "the step failed"}}`, 1, true},
	} {
		serveBuilder(t, tt.last)
		stdout, stderr, status := orch.Run(t, t.Context(), "deploy", "shop", tt.flags)
		if status != tt.status || strings.Contains(stdout+stderr, "output of a step") != tt.progress || !strings.Contains(stderr, "warning: image") {
			t.Errorf("%+v: exit status %d:\n%s%s", tt, status, stdout, stderr)
		}
	}
}

func TestLapsesComeLast(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	warnings, lapses := []string{"the backups end", "something else"}, []string{"the backups end"}
	deployed := api.DeployResponse{Services: []api.ServiceChange{{Name: "web", Action: "updated"}}, Warnings: warnings, Lapses: lapses}
	f.Answers.Store(api.CallDeploy.Path, deployed)
	f.Answers.Store(api.CallRollBackStack.Path, deployed)
	f.Answers.Store(api.CallSetService.Path, api.SetServiceResponse{Service: "web", Warnings: warnings, Lapses: lapses})
	f.Answers.Store(api.CallSteer.Path, api.UpdateResponse{Service: "web", Warnings: &warnings, Lapses: &lapses})
	f.Answers.Store(api.CallPlan.Path, api.Plan{Consequences: api.Consequences{Warnings: warnings, Lapses: lapses}})
	for _, line := range []string{"deploy -d shop", "deploy --plan shop", "stack rollback -d shop", "service update -d --force report", "service rollback -d report"} {
		_, stderr, status := orch.Run(t, t.Context(), strings.Fields(line)...)
		if want := "warning: something else\nwarning: the backups end\n"; status != 0 || stderr != want {
			t.Errorf("orch %s: exit status %d:\n%s", line, status, stderr)
		}
	}
	if stdout, _, _ := orch.Run(t, t.Context(), "deploy", "--plan", "--format", "json", "shop"); !strings.Contains(stdout, `"lapses"`) {
		t.Errorf("the plan lacks its lapses:\n%s", stdout)
	}
}

func TestStrictRefusesBeforeTheBuild(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	f.Write(t, "Dockerfile", "FROM scratch")
	f.Write(t, "compose.yaml", "services: {web: {build: .}}")
	f.Answers.Store(api.CallPlan.Path, api.Errorf(api.CodeConflict, "the backups would end"))
	serveBuilder(t, "")
	stdout, stderr, status := orch.Run(t, t.Context(), "deploy", "--strict", "shop")
	if status != 1 || !strings.Contains(stderr, "the backups would end") || strings.Contains(stdout+stderr, "output of a step") {
		t.Errorf("exit status %d:\n%s%s", status, stdout, stderr)
	}
}
