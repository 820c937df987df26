package main

import (
	"archive/zip"
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/orch-dev/orch/tests/need"
)

// A release can need modules that this version does not need. A new machine downloads them, which is impossible in
// the benchmark's namespace. Here the release is a tiny program, and only a proxy on loopback has its module.
func TestReleaseGetsItsModules(t *testing.T) {
	need.Root(t)
	need.Program(t, "git")
	for _, name := range missingPrograms() {
		need.Program(t, name)
	}
	proxy, downloads := serveModule(t)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "-only=nothing", "-open=20")
	cmd.Dir = tinyRelease(t)
	cmd.Env = append(os.Environ(), asCommandKey+"=1", "GOPROXY="+proxy, "GOSUMDB=off", "GOMODCACHE="+t.TempDir(), "GOFLAGS=-mod=mod -modcacherw")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if bytes.Contains(out, []byte("The released front door is left out")) {
		t.Errorf("the benchmark does not use the release:\n%s", out)
	}
	if downloads.Load() == 0 {
		t.Error("the benchmark has not downloaded the release's module")
	}
}

// serveModule starts a proxy that has only the module example.com/old. It counts the downloads of the module's source.
func serveModule(t *testing.T) (url string, downloads *atomic.Int64) {
	t.Helper()
	var source bytes.Buffer
	archive := zip.NewWriter(&source)
	file, err := archive.Create("example.com/old@v1.0.0/old.go")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(file, "package old\n"); err != nil {
		t.Fatal(err)
	}
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	files := http.FileServerFS(fstest.MapFS{
		"example.com/old/@v/v1.0.0.info": {Data: []byte(`{"Version": "v1.0.0"}`)},
		"example.com/old/@v/v1.0.0.mod":  {Data: []byte("module example.com/old\n")},
		"example.com/old/@v/v1.0.0.zip":  {Data: source.Bytes()},
	})
	downloads = new(atomic.Int64)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if filepath.Ext(r.URL.Path) == ".zip" {
			downloads.Add(1)
		}
		files.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL, downloads
}

// tinyRelease returns a repository in which releasedCommit is a tag. Its front door imports example.com/old.
func tinyRelease(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":                   {Data: []byte("module example.com/release\n\ngo 1.21\n\nrequire example.com/old v1.0.0\n")},
		"tests/bench/door/main.go": {Data: []byte("package main\n\nimport _ \"example.com/old\"\n\nfunc main() {}\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	const script = `git init -q
		git add .
		git -c user.name=test -c user.email=test@example.com commit -q -m release
		git tag ` + releasedCommit
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull) // the user's settings may ask for signatures
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make a repository: %v: %s", err, out)
	}
	return dir
}
