package packages

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"debug/elf"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/tests/need"
)

const repositoryRoot = "../../../.."

func runScript(t *testing.T, script string, input []byte) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, &stderr)
	}
	return out
}

// enterClone goes to a subdirectory of a clone with orch's real packaging and a small program. Its files have the
// modes that Windows shows. enterClone returns the commit.
func enterClone(t *testing.T) string {
	need.Program(t, "git")
	dir := t.TempDir()
	commit := runScript(t, `cd `+repositoryRoot+`; cp -r packaging docs examples LICENSE README.md CHANGELOG.md CONTRIBUTING.md `+dir+`; cd `+dir+`
		mkdir -p cmd/orch
		echo TOKEN=secret >examples/address-hooks/.env
		echo 'module example.com/orch' >go.mod
		printf 'package main\nconst release = "0.9"\nvar commit string\nfunc main() { println(commit) }\n' >cmd/orch/version.go
		find . -type f -exec chmod 666 {} +
		git init -q; git add .
		GIT_COMMITTER_DATE=2026-01-02T04:04:05+01:00 git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm clone
		git rev-parse --short=12 HEAD`, nil)
	t.Chdir(filepath.Join(dir, "examples"))
	return strings.TrimSpace(string(commit))
}

// onlyPrograms returns a PATH with these programs and no others.
func onlyPrograms(t *testing.T, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		runScript(t, "ln -s $(command -v "+name+") "+dir, nil)
	}
	return dir
}

// unpack returns the modes of an archive's files, and the content of the program.
func unpack(t *testing.T, archive io.Reader) (modes map[string]int64, program []byte) {
	modes = map[string]int64{}
	for files := tar.NewReader(archive); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return modes, program
		} else if err != nil || h.Uid != 0 {
			t.Fatalf("%+v: %v", h, err)
		}
		if h.Typeflag == tar.TypeReg {
			modes[path.Clean(h.Name)] = h.Mode
		}
		if name := path.Clean(h.Name); name == "usr/bin/orch" || name == "orch/orch" {
			program, _ = io.ReadAll(files)
		}
	}
}

// A clone needs only Go and git, whatever system and architecture Go is set to.
func TestBuildInClone(t *testing.T) {
	need.Program(t, "dpkg-deb")
	commit, allPrograms := enterClone(t), os.Getenv("PATH")
	t.Setenv("PATH", onlyPrograms(t, "go", "git"))
	t.Setenv("GOOS", "windows")
	s, err := Open(t.Context(), "", "0.3", io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	build := func(format Format, arch string) []byte {
		f, err := s.For(t.Context(), format, arch)
		if err != nil {
			t.Fatal(err)
		}
		if !f.Holds("0.9+"+commit) || f.Holds("0.9+other") {
			t.Errorf("%s has the version %s, want the clone's", f.Name, f.Version)
		}
		return f.Content
	}
	deb, rpm, archive := build(Deb, "arm64"), build(RPM, "arm64"), build(Tar, runtime.GOARCH)
	t.Setenv("PATH", allPrograms)

	want := "Version: 0.9+20260102030405." + commit + "\nArchitecture: arm64\n"
	if got := string(runScript(t, "dpkg-deb -f /dev/stdin Version Architecture", deb)); got != want {
		t.Errorf("the .deb has\n%swant\n%s", got, want)
	}
	modes, program := unpack(t, bytes.NewReader(runScript(t, "dpkg-deb --fsys-tarfile /dev/stdin", deb)))
	for name, mode := range modes {
		isProgram := name == "usr/bin/orch" || path.Ext(name) == ".sh"
		if (!isProgram && mode != 0o644) || (isProgram && mode != 0o755) {
			t.Errorf("%s has the mode %o", name, mode)
		}
	}
	if f, err := elf.NewFile(bytes.NewReader(program)); err != nil || f.Machine != elf.EM_AARCH64 || !bytes.Contains(program, []byte(commit)) {
		t.Errorf("the .deb has no program of this commit for Linux on arm64: %v", err)
	}
	if modes["usr/lib/systemd/system/orch.service"] == 0 || modes["usr/share/orch/prometheus/orch-rules.yml"] == 0 || modes["etc/needrestart/conf.d/orch.conf"] == 0 {
		t.Errorf("the .deb has only %v", modes)
	}
	t.Chdir("..")
	checkManual(t, extract(t, "dpkg-deb -x /dev/stdin .", deb)+"/usr")
	if !bytes.Contains(rpm, []byte("/usr/share/doc/orch/docs/guides/\x00")) || !bytes.Contains(rpm, []byte("\x00on-call.md\x00")) {
		t.Error("the .rpm does not list the manual")
	}
	checkManual(t, extract(t, fakeOrch+"tar -xz; sh orch/share.sh ./fake share", archive))
	if !bytes.HasPrefix(rpm, []byte("\xed\xab\xee\xdb")) || !bytes.Contains(rpm, []byte("aarch64")) {
		t.Error("the .rpm is none for aarch64")
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	modes, _ = unpack(t, unzipped)
	for _, name := range []string{"orch", "install.sh", "share.sh", "orch.service", "orch.default", "needrestart.conf", "networkd.network", "networkmanager.conf", "orch-vpn.target", "vpn.conf", "grafana/orch.json"} {
		if modes["orch/"+name] != 0o644 {
			t.Errorf("%s has the mode %o in the archive", name, modes["orch/"+name])
		}
	}
}

// A program that is no release and cannot build says what to do.
func TestNothingToBuildWith(t *testing.T) {
	says := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	enterClone(t)
	runScript(t, `sed -i 's/$/\r/' ../packaging/nfpm.yaml`, nil)
	s, err := Open(t.Context(), "", "0.3", io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.For(t.Context(), Tar, "amd64")
	says(err, "clone the repository again")
	t.Chdir(t.TempDir())
	t.Setenv("GOPROXY", "off")
	for version, want := range map[string]string{
		"(devel)":      "it was not built from a version of its module",
		"v0.3.0+dirty": "it was not built from a version of its module",
		"v0.3.0":       "download example.com/orch@v0.3.0: ",
	} {
		asModule(t, debug.Module{Path: "example.com/orch", Version: version})
		_, err = Open(t.Context(), "", "0.3", io.Discard)
		says(err, want)
		says(err, "--package")
	}
	t.Setenv("PATH", onlyPrograms(t, "git"))
	_, err = Open(t.Context(), "", "0.3", io.Discard)
	says(err, "install Go (https://go.dev/dl/), or name packages with --package")
}

// A release takes its packages from its own repository, also in a clone, and only with the right checksums.
func TestRelease(t *testing.T) {
	const deb = "orch_0.3_amd64.deb"
	sums := map[string]string{"v0.3": checksum([]byte("content")), "v0.4": checksum([]byte("other"))}
	mux := http.NewServeMux()
	mux.HandleFunc("/me/fork/releases/download/{tag}/{file}", func(w http.ResponseWriter, r *http.Request) {
		switch sum := sums[r.PathValue("tag")]; {
		case r.PathValue("file") == deb:
			io.WriteString(w, "content")
		case sum != "":
			io.WriteString(w, sum+"  "+deb+"\n")
		default:
			http.NotFound(w, r)
		}
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	manual.Repository = server.URL + "/me/fork"
	defer func() { manual.Repository = "" }()
	for version, wantErr := range map[string]string{"0.3+abc": "", "0.4": "differs from SHA256SUMS", "0.5": "need checksums"} {
		var f *File
		s, err := Open(t.Context(), "", version, io.Discard)
		if err == nil {
			f, err = s.For(t.Context(), Deb, "amd64")
		}
		switch {
		case wantErr != "" && (err == nil || !strings.Contains(err.Error(), wantErr)):
			t.Errorf("%s: got %v, want an error with %q", version, err, wantErr)
		case wantErr == "" && !cmp.Equal(f, &File{deb, Deb, "amd64", "0.3", []byte("content")}):
			t.Errorf("%s: got %+v, %v", version, f, err)
		}
	}
}

// The linker ignores the name of a variable that does not exist.
func TestWorkflowSetsRepository(t *testing.T) {
	need.Program(t, "make")
	t.Chdir(repositoryRoot)
	const environment = "export MAKEFLAGS= GITHUB_SERVER_URL=https://forge.example GITHUB_REPOSITORY=me/fork; "
	variable := "-X " + reflect.TypeFor[manual.Page]().PkgPath() + ".Repository="
	for script, want := range map[string]string{
		`eval "make -n $(sed -n 's/.*run: make dist/dist/p' .github/workflows/release.yml)"`: variable + "https://forge.example/me/fork'",
		"make -n dist": variable + "'",
	} {
		if got := string(runScript(t, environment+script, nil)); !strings.Contains(got, want) || !strings.Contains(got, nfpm+`"`) {
			t.Errorf("%s: want %s and %s in\n%s", script, want, nfpm, got)
		}
	}
}

// asModule makes the program seem built from a module.
func asModule(t *testing.T, module debug.Module) {
	before := ownModule
	ownModule = func() debug.Module { return module }
	t.Cleanup(func() { ownModule = before })
}
