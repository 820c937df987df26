package stackcmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

// serveBuilder is a Docker Engine whose classic builder prints one step, and then this message.
func serveBuilder(t *testing.T, last string) {
	serveBuilds(t, func(*http.Request) string { return last })
}

// serveBuilds is serveBuilder with a message for each build.
func serveBuilds(t *testing.T, last func(*http.Request) string) {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case path.Base(r.URL.Path) == "build":
			fmt.Fprintln(w, `{"stream": "warning: output of a step\n"}`, last(r))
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

const failedStep = `{"errorDetail": {"message": "the step failed"}}`

// withSources starts a cluster that has each built image, and writes a project with a Dockerfile.
func withSources(t *testing.T, services string) {
	f := cmdtest.NewFakeCluster(t)
	f.Write(t, "Dockerfile", "FROM scratch")
	f.Write(t, "compose.yaml", "services: "+services)
	f.Answers.Store(api.CallImageHolders.Path, map[string][]string{"nodes": {"id-n1"}})
}

func TestQuietBuild(t *testing.T) {
	withSources(t, "{web: {build: {context: ., cache_to: [type=inline]}}}")
	for _, tt := range []struct {
		flags, mode, last string
		status            int
		progress          bool
	}{
		{"-d", "", "", 0, false},
		{"-d", "plain", "", 0, true},
		{"-dq", "plain", "", 0, false},
		{"-d", "", failedStep, 1, true},
		{"-dq", "", failedStep, 1, true},
	} {
		serveBuilder(t, tt.last)
		t.Setenv("BUILDKIT_PROGRESS", tt.mode)
		stdout, stderr, status := orch.Run(t, t.Context(), "deploy", "shop", tt.flags)
		if status != tt.status || strings.Contains(stdout+stderr, "output of a step") != tt.progress || !strings.Contains(stderr, "warning: image") {
			t.Errorf("%+v: exit status %d:\n%s%s", tt, status, stdout, stderr)
		}
	}
}

const twoBuilds = "{web: {build: .}, worker: {build: .}, migrate: {build: .}, tools: {build: {context: ., target: tools}}}"

func TestEqualBuildsRunOnceAndOthersBeside(t *testing.T) {
	withSources(t, twoBuilds)
	tags, meeting := make(chan string, 4), make(chan struct{})
	serveBuilds(t, func(r *http.Request) string {
		tags <- strings.Join(r.URL.Query()["t"], " ")
		select { // each build ends only while the other one runs
		case meeting <- struct{}{}:
		case <-meeting:
		case <-time.After(time.Minute):
			return failedStep
		}
		return ""
	})
	stdout, stderr, status := orch.Run(t, t.Context(), "deploy", "shop", "-d")
	if status != 0 || len(tags) != 2 || strings.Contains(stderr, "image") {
		t.Fatalf("exit status %d after %d builds:\n%s%s", status, len(tags), stdout, stderr)
	}
	got := []string{<-tags, <-tags}
	for line := range strings.Lines(stdout) {
		text, _, _ := strings.Cut(line, " in ")
		got = append(got, text)
	}
	slices.Sort(got)
	want := []string{"shop-migrate shop-web shop-worker", "shop-migrate, shop-web, shop-worker: built", "shop-tools", "shop-tools: built"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestFailedBuildStopsTheOthers(t *testing.T) {
	withSources(t, twoBuilds)
	serveBuilds(t, func(r *http.Request) string {
		if r.URL.Query().Get("target") == "" {
			<-r.Context().Done()
		}
		return failedStep
	})
	stdout, stderr, status := orch.Run(t, t.Context(), "deploy", "shop", "-d")
	const want = "nothing was deployed: service shop_tools: build image shop-tools: the step failed"
	if status != 1 || strings.Count(stderr, "output of a step") != 1 || !strings.Contains(stderr, want) {
		t.Errorf("exit status %d:\n%s%s", status, stdout, stderr)
	}
}

func TestLapseIsRefusedBeforeTheBuild(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	f.Write(t, "Dockerfile", "FROM scratch")
	f.Write(t, "compose.yaml", "services: {web: {build: .}}")
	lapses := api.Consequences{Warnings: []string{"something else", "the backups end"}, Lapses: []string{"the backups end"}}
	f.Answers.Store(api.CallPlan.Path, api.Plan{Consequences: lapses, Refusal: "refused: the backups end", Accept: []api.LapseID{"backups:data"}})
	serveBuilder(t, failedStep)
	stdout, stderr, status := orch.Run(t, t.Context(), "deploy", "shop")
	if status != 1 || !strings.Contains(stderr, "refused: the backups end") || strings.Contains(stdout+stderr, "output of a step") || f.Writes.Load() > 0 {
		t.Errorf("exit status %d:\n%s%s", status, stdout, stderr)
	}

	_, stderr, status = orch.Run(t, t.Context(), "deploy", "--plan", "shop")
	if want := "Cluster ours, through the node n1\nwarning: something else\n\nWithout --plan, the command would be refused: refused: the backups end\n"; status != 0 || stderr != want {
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
