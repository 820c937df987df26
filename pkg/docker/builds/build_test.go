package builds

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockertest"
	"github.com/orch-dev/orch/tests/buildcache"
)

func TestBuildContext(t *testing.T) {
	dir := dockertest.Tree(t, map[string]string{
		".dockerignore": "**/*.log\nnode_modules\nsecret/**\n!secret/public\nDockerfile\n",
		"Dockerfile":    "FROM scratch", "main.go": "package main", "link": "->main.go", "a.log": "x", "empty/": "",
		"node_modules/left/pad.js": "x", "secret/key": "x", "secret/public": "x", "sub/b.log": "x",
	})
	outside := dockertest.Tree(t, map[string]string{"Dockerfile.web": "FROM scratch AS web"})
	for _, tt := range []struct {
		name       string
		build      api.ImageBuild
		dockerfile string
		text       string
	}{
		{"its own", api.ImageBuild{}, "Dockerfile", "FROM scratch"},
		{"in the compose file", api.ImageBuild{Inline: "FROM scratch AS inline"}, outsideDockerfile, "FROM scratch AS inline"},
		{"elsewhere", api.ImageBuild{Dockerfile: filepath.Join(outside, "Dockerfile.web")}, outsideDockerfile, "FROM scratch AS web"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.build.Context = dir
			c, err := openContext(&tt.build)
			if err != nil {
				t.Fatal(err)
			}
			var b bytes.Buffer
			if err := c.pack(&b); err != nil {
				t.Fatal(err)
			}
			var names []string
			for r := tar.NewReader(&b); ; {
				h, err := r.Next()
				if errors.Is(err, io.EOF) {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				names = append(names, h.Name)
				if text, _ := io.ReadAll(r); h.Name == tt.dockerfile && string(text) != tt.text {
					t.Errorf("the Dockerfile is %q", text)
				}
			}
			want := []string{".dockerignore", "empty/", "link", "main.go", "secret/public", "sub/", tt.dockerfile}
			slices.Sort(want)
			slices.Sort(names)
			names = slices.DeleteFunc(names, func(n string) bool { return n == "sub/" || n == "secret/" }) // empty directories
			want = slices.DeleteFunc(want, func(n string) bool { return n == "sub/" })
			if diff := cmp.Diff(want, names); diff != "" {
				t.Errorf("sent (-want +got):\n%s", diff)
			}
		})
	}
}

func TestBuild(t *testing.T) {
	e := newBuilder(t, "")
	name := strings.Replace(testImage, "docker-", "build-", 1)
	buildcache.Clean(t, e.cli())
	t.Cleanup(func() { removeImage(e, name) })
	dir := dockertest.Tree(t, map[string]string{
		"Dockerfile": "FROM scratch\nARG VERSION=none\nLABEL version=$VERSION\nCOPY data /data\n", "data": "one",
	})
	b := &api.ImageBuild{Name: name, Context: dir, Labels: map[string]string{"of": "the build"}, Args: map[string]*string{"VERSION": new("7")}}
	var said bytes.Buffer
	first, err := e.Build(t.Context(), b, &said)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(said.String(), "[1/1] COPY data") {
		t.Errorf("it said %q", said.String())
	}
	image, err := e.cli().ImageInspect(t.Context(), name)
	if built, builtErr := e.images.ByID(t.Context(), first); err != nil || image.ID != built.ID {
		t.Fatalf("%s is %s, built was %s, %v, %v", name, image.ID, built.ID, err, builtErr)
	}
	if _, err := e.images.ImageManifest(t.Context(), first); err != nil {
		t.Errorf("other nodes cannot copy it: %v", err)
	}
	if diff := cmp.Diff(map[string]string{"version": "7", "of": "the build"}, image.Config.Labels); diff != "" {
		t.Errorf("labels (-want +got):\n%s", diff)
	}
	if again, err := e.Build(t.Context(), b, io.Discard); again != first || err != nil {
		t.Errorf("built again it is %s, %v, before %s", again, err, first)
	}
	if err := os.WriteFile(filepath.Join(dir, "data"), []byte("two"), 0o644); err != nil {
		t.Fatal(err)
	}
	changed, err := e.Build(t.Context(), b, io.Discard)
	if changed == first || err != nil {
		t.Errorf("changed source gives %s, %v", changed, err)
	}
	t.Cleanup(func() { removeImage(e, first) })
}

func TestBuildFails(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	dir := dockertest.Tree(t, map[string]string{"Dockerfile": "FROM scratch\nCOPY nothing /\n"})
	for _, tt := range []struct {
		build api.ImageBuild
		want  string
	}{
		{api.ImageBuild{Context: dir}, `"/nothing"`},
		{api.ImageBuild{Context: filepath.Join(dir, "none")}, "build image orch-test/fails:1: its context: "},
		{api.ImageBuild{Context: dir, Dockerfile: "Containerfile"}, "build image orch-test/fails:1: its Dockerfile: "},
		{api.ImageBuild{Context: dir, SSH: []api.BuildSSH{{ID: "default"}}}, "no SSH agent runs"},
		{api.ImageBuild{Context: dir, Secrets: []api.BuildSecret{{ID: "token", Env: "TOKEN"}}}, "secret token: the variable TOKEN is not set"},
	} {
		t.Setenv("SSH_AUTH_SOCK", "")
		tt.build.Name = "orch-test/fails:1"
		if _, err := e.Build(t.Context(), &tt.build, io.Discard); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("got %v, want ...%s...", err, tt.want)
		}
	}
}

// An engine without BuildKit builds with its classic builder. Keys that need BuildKit are refused.
func TestBuildWithoutBuildKit(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	engine := e.cli().DaemonHost()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		_, addr, _ := strings.Cut(engine, "://")
		return new(net.Dialer).DialContext(ctx, "unix", addr)
	}
	proxy := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: "engine"}) },
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
	}
	without := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/grpc" {
			http.NotFound(w, r)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	defer without.Close()
	classic := newBuilder(t, "tcp://"+without.Listener.Addr().String())

	b := &api.ImageBuild{Name: strings.Replace(testImage, "docker-", "classic-", 1), Context: dockertest.Tree(t, map[string]string{"data": "one"}), Inline: "FROM scratch\nCOPY data /data\n"}
	b.NoCache = true // the classic builder's search of its cache fails if another test removes any image meanwhile
	t.Cleanup(func() { removeImage(e, b.Name) })
	var said bytes.Buffer
	if _, err := classic.Build(t.Context(), b, &said); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"image " + b.Name + ": the engine's BuildKit does not answer (", "received 404", "Step 2/2 : COPY data /data"} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("no %q in %s", want, said.String())
		}
	}
	b.Secrets = []api.BuildSecret{{ID: "token"}}
	if _, err := classic.Build(t.Context(), b, io.Discard); err == nil || !strings.HasSuffix(err.Error(), ", and build.secrets needs BuildKit") {
		t.Errorf("a build with a secret: %v", err)
	}
}

// Engine 20.10 does not tell its host's address, but its classic builder knows it.
func TestBuildHostGateway(t *testing.T) {
	e := newBuilder(t, "")
	buildcache.Clean(t, e.cli())
	out, err := builds(t, e, api.ImageBuild{ExtraHosts: []string{"machine:host-gateway"}}, "FROM BASE\n"+`RUN ["/app", "read", "/etc/hosts"]`)
	if err != nil || !strings.Contains(out, `\tmachine`) {
		t.Errorf("%v:\n%s", err, out)
	}
}
