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

func TestLapseIsRefusedBeforeTheBuild(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	f.Write(t, "Dockerfile", "FROM scratch")
	f.Write(t, "compose.yaml", "services: {web: {build: .}}")
	lapses := api.Consequences{Warnings: []string{"something else", "the backups end"}, Lapses: []string{"the backups end"}}
	f.Answers.Store(api.CallPlan.Path, api.Plan{Consequences: lapses, Refusal: "refused: the backups end", Accept: []api.LapseID{"backups:data"}})
	serveBuilder(t, "")
	stdout, stderr, status := orch.Run(t, t.Context(), "deploy", "shop")
	if status != 1 || !strings.Contains(stderr, "refused: the backups end") || strings.Contains(stdout+stderr, "output of a step") || f.Writes.Load() > 0 {
		t.Errorf("exit status %d:\n%s%s", status, stdout, stderr)
	}

	_, stderr, status = orch.Run(t, t.Context(), "deploy", "--plan", "shop")
	if want := "warning: something else\n\nWithout --plan, the command would be refused: refused: the backups end\n"; status != 0 || stderr != want {
		t.Errorf("the plan has the exit status %d:\n%s", status, stderr)
	}
	stdout, _, _ = orch.Run(t, t.Context(), "deploy", "--plan", "--format", "json", "shop")
	if !strings.Contains(stdout, `"lapses"`) || !strings.Contains(stdout, `"backups:data"`) {
		t.Errorf("the plan lacks its lapses:\n%s", stdout)
	}
}

func TestDeployNamesSetUpScripts(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	f.Write(t, "compose.yaml", "services: {db: {image: db, restart: always}, setup: {image: setup}}")
	const want = "shop_setup has completed when it exits with 0; for a worker that should come back, set `restart: always`\n"
	if _, stderr, status := orch.Run(t, t.Context(), "deploy", "shop", "-d"); status != 0 || !strings.Contains(stderr, want) || strings.Contains(stderr, "shop_db has") {
		t.Errorf("exit status %d:\n%s", status, stderr)
	}
}
