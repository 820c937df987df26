package builds

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/moby/moby/client"
	"golang.org/x/crypto/ssh"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockertest"
	"github.com/orch-dev/orch/pkg/docker/internal/imagetar"
	"github.com/orch-dev/orch/tests/buildcache"
	"github.com/orch-dev/orch/tests/need"
)

// builds builds a Dockerfile from the test image and returns what the build printed.
func builds(t *testing.T, e *Builder, b api.ImageBuild, dockerfile string) (string, error) {
	t.Helper()
	if b.Context == "" {
		b.Context = t.TempDir()
	}
	b.Name, b.Inline = strings.Replace(testImage, "docker-", "buildkit-", 1), strings.ReplaceAll(dockerfile, "BASE", testImage)
	removeImage(e, b.Name) // a test's earlier build would stay without a name
	t.Cleanup(func() { removeImage(e, b.Name) })
	var out bytes.Buffer
	_, err := e.Build(t.Context(), &b, &out)
	return out.String(), err
}

func TestBuildKit(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	dir := dockertest.Tree(t, map[string]string{"token": "hunter2\n", "other/data": "of another directory"})
	if err := os.WriteFile(filepath.Join(dir, "key"), privateKey(t), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, dockerfile string
		build            api.ImageBuild
		want             string
		since            string // API version
	}{
		{"secrets", "FROM BASE\n" +
			`RUN --mount=type=secret,id=file --mount=type=secret,id=env ["/app", "read", "/run/secrets/file", "/run/secrets/env"]`,
			api.ImageBuild{Secrets: []api.BuildSecret{{ID: "file", File: filepath.Join(dir, "token")}, {ID: "env", Env: "TOKEN", Value: new("geheim")}}},
			`/run/secrets/env "geheim"`, ""},
		{"ssh", "FROM BASE\n" + `RUN --mount=type=ssh ["/app", "ssh"]`,
			api.ImageBuild{SSH: []api.BuildSSH{{ID: "default", Path: filepath.Join(dir, "key")}}}, "keys: 1", ""},
		{"cache and bind mounts", "FROM BASE\n" +
			`RUN --mount=type=cache,target=/cache --mount=type=bind,source=data,target=/data ["/app", "read", "/data"]`,
			api.ImageBuild{Context: filepath.Join(dir, "other")}, `/data "of another directory"`, ""},
		{"here-documents", "FROM BASE\nCOPY <<EOF /text\nfrom here\nEOF\n" + `RUN ["/app", "read", "/text"]`, api.ImageBuild{}, `/text "from here\n"`, "1.42"},
		{"additional contexts", "FROM base\nCOPY --from=other data /data\n" + `RUN ["/app", "read", "/data"]`,
			api.ImageBuild{Contexts: map[string]string{"other": filepath.Join(dir, "other"), "base": "docker-image://" + testImage}},
			`/data "of another directory"`, "1.42"},
		{"extra hosts", "FROM BASE\n" + `RUN ["/app", "read", "/etc/hosts"]`,
			api.ImageBuild{ExtraHosts: []string{"mirror:192.0.2.1"}, NoCacheFilter: []string{"x"}}, "192.0.2.1\\tmirror", ""},
		{"limits", "FROM BASE\n" + `RUN ["/app", "read", "/proc/self/limits"]`,
			api.ImageBuild{Ulimits: []api.Ulimit{{Name: "nofile", Soft: 99, Hard: 99}}}, "Max open files            99 ", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if v := e.cli().ClientVersion(); tt.since != "" && v < tt.since {
				t.Skipf("the engine's API is %s; this needs %s, or a frontend from a registry", v, tt.since)
			}
			if out, err := builds(t, e, tt.build, tt.dockerfile); err != nil || !strings.Contains(out, tt.want) {
				t.Errorf("%v, want %s in:\n%s", err, tt.want, out)
			}
		})
	}
}

// A Dockerfile's own .dockerignore replaces the directory's.
func TestBuildIgnores(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	dir := dockertest.Tree(t, map[string]string{
		"a": "a", "b": "b", ".dockerignore": "a\n", "Own.dockerignore": "b\n",
		"Dockerfile": "FROM scratch\nARG FILE\nCOPY $FILE /\n", "Own": "FROM scratch\nARG FILE\nCOPY $FILE /\n",
	})
	for _, tt := range []struct {
		dockerfile, file string
		ignored          bool
	}{{"Dockerfile", "a", true}, {"Dockerfile", "b", false}, {"Own", "a", false}, {"Own", "b", true}} {
		out, err := builds(t, e, api.ImageBuild{Context: dir, Dockerfile: tt.dockerfile, Args: map[string]*string{"FILE": &tt.file}}, "")
		if ignored := err != nil && strings.Contains(err.Error(), `"/`+tt.file+`"`); ignored != tt.ignored || err != nil && !ignored {
			t.Errorf("%s: %s is ignored: %v, %v:\n%s", tt.dockerfile, tt.file, ignored, err, out)
		}
	}
}

// privateKey returns a new SSH key.
func privateKey(t *testing.T) []byte {
	t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(block)
}

// A failed build shows the failing step's output and its place in the Dockerfile.
func TestBuildStepFails(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	out, err := builds(t, e, api.ImageBuild{}, "FROM BASE\n\n"+`RUN ["/app", "read", "/missing"]`+"\n")
	if err == nil || !strings.Contains(err.Error(), `: executor failed running`) && !strings.Contains(err.Error(), "did not complete successfully: exit code: ") {
		t.Errorf("the error is %v", err)
	}
	wants := []string{"/missing: no such file", `RUN ["/app", "read", "/missing"]`}
	if e.cli().ClientVersion() >= "1.42" { // older engines do not tell the line
		wants = append(wants, "dockerfile_inline:3\n", ">>> RUN")
	}
	for _, want := range wants {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in:\n%s", want, out)
		}
	}
}

// canceler cancels a build when its output has the text.
type canceler struct {
	bytes.Buffer
	text   string
	cancel func()
}

func (c *canceler) Write(p []byte) (int, error) {
	n, err := c.Buffer.Write(p)
	if strings.Contains(c.String(), c.text) {
		c.cancel()
	}
	return n, err
}

func TestBuildCanceled(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	b := &api.ImageBuild{Name: "orch-test/canceled:1", Context: t.TempDir(), Inline: "FROM " + testImage + "\n" + `RUN ["/app", "serve"]`}
	out := &canceler{text: " ready", cancel: cancel}
	if _, err := e.Build(ctx, b, out); !errors.Is(err, context.Canceled) {
		t.Errorf("the canceled build ended with %v:\n%s", err, out.String())
	}
}

// The engine fetches a context from a URL by itself.
func TestBuildRemoteContext(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	archive, err := imagetar.Pack([]imagetar.File{{Name: "Dockerfile", Mode: 0o644, Data: []byte("FROM " + testImage + "\nCOPY data /data\n" + `RUN ["/app", "read", "/data"]`)}, {Name: "data", Mode: 0o644, Data: []byte("from afar")}})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(archive) }))
	defer server.Close()
	out, err := builds(t, e, api.ImageBuild{Context: server.URL + "/context.tar"}, "")
	if err != nil || !strings.Contains(out, `/data "from afar"`) {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestBuildGitContext(t *testing.T) {
	git := need.Program(t, "git")
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	source := dockertest.Tree(t, map[string]string{"web/Dockerfile": "FROM " + testImage + "\nCOPY data /data\n" + `RUN ["/app", "read", "/data"]`, "web/data": "from git"})
	for _, args := range [][]string{
		{"init", "-q", "-b", "main"}, {"add", "."},
		{"-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-q", "-m", "test"},
	} {
		if out, err := exec.Command(git, append([]string{"-C", source}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %s: %v: %s", args, err, out)
		}
	}
	server := httptest.NewServer(&cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + source, "GIT_HTTP_EXPORT_ALL=1"}})
	defer server.Close()
	out, err := builds(t, e, api.ImageBuild{Context: server.URL + "/.git#main:web"}, "")
	if err != nil && strings.Contains(err.Error(), "\nInstall git on ") {
		t.Skip("the engine has no git")
	}
	if err != nil || !strings.Contains(out, `/data "from git"`) {
		t.Errorf("%v:\n%s", err, out)
	}
}

// Only containerd's image store keeps an image for several platforms, and exports the cache.
func TestBuildPlatforms(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	info, err := e.cli().Info(t.Context(), client.InfoOptions{})
	if err != nil {
		t.Fatal(err)
	}
	cache := t.TempDir()
	b := api.ImageBuild{
		Context: dockertest.Tree(t, map[string]string{"data": "x"}), Platforms: []string{"linux/amd64", "linux/arm64"},
		CacheTo: []string{"type=local,dest=" + cache},
	}
	wants := []string{"warning: image orch-test/", "built only for linux/" + runtime.GOARCH, "ignored; the engine writes it only"}
	containerd := strings.Contains(fmt.Sprint(info.Info.DriverStatus), "io.containerd.snapshotter")
	if containerd {
		wants = []string{"exporting manifest list"}
	}
	out, err := builds(t, e, b, "FROM scratch\nCOPY data /data\n")
	if err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	for _, want := range wants {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in:\n%s", want, out)
		}
	}
	if _, err := os.Stat(filepath.Join(cache, "index.json")); (err == nil) != containerd {
		t.Errorf("the exported cache: %v", err)
	}
}

// Private base images are pulled with the credentials of `docker login`.
func TestBuildPrivateBase(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	store := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ci" || password != "hunter2" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			http.Error(w, "log in", http.StatusUnauthorized)
			return
		}
		store.ServeHTTP(w, r)
	}))
	defer server.Close()
	host := server.Listener.Addr().String()
	private := host + "/private:1"

	if _, err := e.cli().ImageTag(t.Context(), client.ImageTagOptions{Source: testImage, Target: private}); err != nil {
		t.Fatal(err)
	}
	login, err := json.Marshal(map[string]string{"username": "ci", "password": "hunter2"})
	if err != nil {
		t.Fatal(err)
	}
	pushed, err := e.cli().ImagePush(t.Context(), private, client.ImagePushOptions{RegistryAuth: base64.URLEncoding.EncodeToString(login)})
	if err == nil {
		err = pushed.Wait(t.Context())
	}
	removeImage(e, private)
	if err != nil {
		t.Fatal(err)
	}

	t.Setenv("DOCKER_CONFIG", t.TempDir())
	dockerfile := "FROM " + private + "\n" + `RUN ["/app", "say", "1"]`
	if out, err := builds(t, e, api.ImageBuild{}, dockerfile); err == nil {
		t.Errorf("built without credentials:\n%s", out)
	}
	config := fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, host, base64.StdEncoding.EncodeToString([]byte("ci:hunter2")))
	if err := os.WriteFile(filepath.Join(os.Getenv("DOCKER_CONFIG"), "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := builds(t, e, api.ImageBuild{}, dockerfile); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	// The registry has no such frontend.
	_, err = builds(t, e, api.ImageBuild{}, "# syntax="+host+"/frontend:1\nFROM scratch\n")
	if err == nil || !strings.Contains(err.Error(), "Remove the line to use the engine's own parser") {
		t.Errorf("a frontend that cannot be pulled: %v", err)
	}
}

// no_cache is about all stages, whatever no_cache_filter names.
func TestBuildNoCache(t *testing.T) {
	for want, b := range map[string]api.ImageBuild{
		"":    {NoCache: true, NoCacheFilter: []string{"a"}},
		"a,b": {NoCacheFilter: []string{"a", "b"}},
	} {
		b.Name, b.Context, b.Inline = "a", t.TempDir(), "FROM scratch"
		opts, _, err := new(buildKit).options(&b)
		if err != nil {
			t.Fatal(err)
		}
		if got, set := opts.FrontendAttrs["no-cache"]; !set || got != want {
			t.Errorf("no-cache is %q, %v, want %q", got, set, want)
		}
	}
}
