package packages

import (
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/tests/need"
)

const modulePath = "github.com/orch-dev/orch"

// publish writes the checkout's files as a version of the module into the directory of a proxy.
func publish(t *testing.T, proxy, version string) {
	files := strings.Fields(string(runScript(t, "cd "+repositoryRoot+"; git ls-files --cached --others --exclude-standard", nil)))
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	others := slices.DeleteFunc(slices.Clone(files), func(name string) bool { return !strings.HasSuffix(name, "/go.mod") })
	for _, name := range files {
		if slices.ContainsFunc(others, func(mod string) bool { return strings.HasPrefix(name, path.Dir(mod)+"/") }) {
			continue
		}
		w, err := archive.CreateHeader(&zip.FileHeader{Name: modulePath + "@" + version + "/" + name})
		if err == nil {
			_, err = io.WriteString(w, readText(t, repositoryRoot, name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(proxy, modulePath, "@v")
	if err := errors.Join(archive.Close(), os.MkdirAll(dir, 0o700)); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"list":            version + "\n",
		version + ".info": `{"Version": "` + version + `", "Time": "2026-01-02T03:04:05Z"}`,
		version + ".mod":  readText(t, repositoryRoot, "go.mod"),
		version + ".zip":  packed.String(),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// goInstall installs a version of the checkout from a proxy in a directory, and returns the program. From then on, Go has
// a module cache of its own, and asks only directories.
func goInstall(t *testing.T, version string) string {
	dir := t.TempDir()
	publish(t, dir+"/proxy", version)
	caches := strings.Fields(string(runScript(t, "cd "+repositoryRoot+"; go mod download; go run "+nfpm+" --version >&2; go env GOMODCACHE GOCACHE", nil)))
	t.Setenv("GOPROXY", "file://"+dir+"/proxy,file://"+caches[0]+"/cache/download")
	t.Setenv("GOMODCACHE", dir+"/modules")
	t.Setenv("GOCACHE", caches[1])
	t.Setenv("GOSUMDB", "off")
	t.Cleanup(func() { _ = exec.Command("chmod", "-R", "u+w", dir).Run() }) // or else the cache could not be removed
	runScript(t, "cd "+dir+"; GOBIN="+dir+" go install "+modulePath+"/cmd/orch@"+version, nil)
	return dir + "/orch"
}

// An orch from `go install` builds packages of its own version, in any directory.
func TestGoInstall(t *testing.T) {
	if os.Getenv("ORCH_INSTALL") == "" {
		t.Skip("run `make test-install`")
	}
	need.Program(t, "dpkg-deb")
	const version = "v0.7.0-rc.1"
	orch := goInstall(t, version)
	own := string(runScript(t, orch+" version", nil))
	f := cmdtest.NewFakeCluster(t)
	f.SetNode("0.6.0", true)
	f.Write(t, "go.mod", "module example.com/shop\n")
	says := func(command, want string) {
		t.Helper()
		if out := string(runScript(t, command+" 2>&1 || true", nil)); !strings.Contains(out, want) {
			t.Errorf("%s does not say %q:\n%s", command, want, out)
		}
	}
	runScript(t, "rm -r dist", nil)
	for _, command := range []string{orch + " cluster create --plan --network 192.0.2.0/24 root@new", orch + " cluster upgrade --plan root@n1"} {
		says(command, "v0.7.0.rc.1")
		says("PATH="+f.Dir+"/bin:"+onlyPrograms(t, "sed", "cut", "dirname", "date")+" "+command, "install Go (https://go.dev/dl/), or name packages with --package")
		says("GOPROXY=off GOMODCACHE="+t.TempDir()+" "+command, "or name packages with --package")
	}

	asModule(t, debug.Module{Path: modulePath, Version: version, Sum: "h1:other"})
	if _, err := Open(t.Context(), "", "", io.Discard); err == nil || !strings.Contains(err.Error(), "was built from h1:other") {
		t.Errorf("a module with other content: %v", err)
	}
	asModule(t, debug.Module{Path: modulePath, Version: version})
	checkModulePackages(t, own)
}

// checkModulePackages checks the modes of the packages' files, and that their program prints this version.
func checkModulePackages(t *testing.T, version string) {
	s, err := Open(t.Context(), "", "", io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	content := map[Format][]byte{}
	for _, format := range []Format{Deb, RPM, Tar} {
		f, err := s.For(t.Context(), format, runtime.GOARCH)
		if err != nil {
			t.Fatal(err)
		}
		if !f.Holds(strings.Fields(version)[2]) || !strings.Contains(f.Name, "+20260102030405.") {
			t.Errorf("%s is no package of %s", f.Name, version)
		}
		content[format] = f.Content
	}
	modes, _ := unpack(t, bytes.NewReader(runScript(t, "dpkg-deb --fsys-tarfile /dev/stdin", content[Deb])))
	for name, mode := range modes {
		isProgram := name == "usr/bin/orch" || path.Ext(name) == ".sh"
		if (!isProgram && mode != 0o644) || (isProgram && mode != 0o755) {
			t.Errorf("%s has the mode %o", name, mode)
		}
	}
	for _, program := range []string{
		extract(t, "cat >orch.deb; dpkg-deb -R orch.deb root; test -x root/DEBIAN/postinst; test -z \"$(find root/* -type d ! -perm 755)\"", content[Deb]) + "/root/usr/bin/orch",
		extract(t, "tar -xz; chmod +x orch/orch; sh orch/share.sh orch/orch share", content[Tar]) + "/orch/orch",
	} {
		if got := string(runScript(t, program+" version", nil)); got != version {
			t.Errorf("a package has %q, want %q", got, version)
		}
	}
}
