package packages

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestDescribe(t *testing.T) {
	for name, want := range map[string]File{
		"orch_0.3_amd64.deb":                                   {Format: Deb, Arch: "amd64", Version: "0.3"},
		"orch_0.3+20260102030405_arm64.deb":                    {Format: Deb, Arch: "arm64", Version: "0.3"},
		"orch-0.3+20260102030405.abc123-1.aarch64.rpm":         {Format: RPM, Arch: "arm64", Version: "0.3+abc123"},
		"orch-0.3+20260102030405.abc.dirty-linux-amd64.tar.gz": {Format: Tar, Arch: "amd64", Version: "0.3+abc.dirty"},
		"orch_0.6.0+20270102030405.abc123_amd64.deb":           {Format: Deb, Arch: "amd64", Version: "0.6.0+abc123"},
		"orch-0.6.0.20270102030405.abc123-1.x86_64.rpm":        {Format: RPM, Arch: "amd64", Version: "0.6.0+abc123"}, // as GitHub names it
		"orch-0.3-darwin-arm64.tar.gz":                         {},
		"orch_0.3_amd64.deb.sig":                               {},
	} {
		got, ok := describe(name)
		if got.Name = ""; !cmp.Equal(got, want) || ok != (want.Format != "") {
			t.Errorf("%s: %+v, %v", name, got, ok)
		}
	}
}

func TestHolds(t *testing.T) {
	for _, c := range []struct {
		file, program string
		want          bool
	}{
		{"0.3", "0.3", true}, {"0.3", "0.3+abc", true}, {"0.3+abc.dirty", "0.3+abc-dirty", true},
		{"0.3+abc", "0.3+def", false}, {"0.3", "0.31", false}, {"0.3", "", false},
	} {
		if got := (&File{Version: c.file}).Holds(c.program); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestSources(t *testing.T) {
	const deb = "orch_0.3+20260102030405.abc_amd64.deb"
	sums := checksum([]byte("content")) + "  " + deb + "\r\n"
	root := t.TempDir()
	for name, content := range map[string]string{
		"dist/" + deb: "content", "dist/SHA256SUMS": sums,
		"damaged/" + deb: "cont", "damaged/SHA256SUMS": sums,
		"unlisted/" + deb: "content", "unlisted/SHA256SUMS": "",
		"bare/" + deb:  "content",
		"mixed/" + deb: "content", "mixed/orch_0.4_amd64.deb": "",
		"arm/orch_0.3_arm64.deb": "",
	} {
		path := filepath.Join(root, name)
		os.MkdirAll(filepath.Dir(path), 0o755)
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(http.FileServer(http.Dir(root)))
	defer server.Close()
	t.Chdir(root)
	for location, wantErr := range map[string]string{
		"": "", "dist": "", "bare": "", "mixed/" + deb: "",
		server.URL + "/dist": "", server.URL + "/dist/": "", server.URL + "/dist/" + deb: "",
		"damaged": "differs from SHA256SUMS", server.URL + "/damaged": "differs from SHA256SUMS",
		"unlisted": "does not list", server.URL + "/bare/" + deb: "need checksums",
		"mixed": "several versions (0.3+abc, 0.4)", "arm": "no .deb package for amd64", ".": "no package of orch", "absent": "find orch's packages",
	} {
		var f *File
		s, err := Open(t.Context(), location, "0.3", io.Discard)
		if err == nil {
			f, err = s.For(t.Context(), Deb, "amd64")
		}
		switch {
		case wantErr != "" && (err == nil || !strings.Contains(err.Error(), wantErr)):
			t.Errorf("%s: got %v, want an error with %q", location, err, wantErr)
		case wantErr == "" && !cmp.Equal(f, &File{deb, Deb, "amd64", "0.3+abc", []byte("content")}):
			t.Errorf("%s: got %+v, %v", location, f, err)
		}
	}
}

// From Fedora 45 on, rpm refuses a package without a signature unless it is told not to.
func TestInstallRPM(t *testing.T) {
	const want = "rpm --upgrade --nosignature --oldpackage --replacepkgs '/dir/orch.rpm'"
	if got := (&File{Name: "orch.rpm", Format: RPM}).InstallScript("/dir"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
