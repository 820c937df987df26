package packages

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
)

// fakeOrch writes ./fake, which has the commands that the packaging scripts call.
const fakeOrch = `printf '#!/bin/sh\nif [ "$1" = man ]; then echo page >"$2/orch.1"; else echo orch 0.9; fi\n' >fake; chmod 755 fake; `

// relativeLink matches an inline link or a link definition of Markdown that has no scheme, and captures its file.
var relativeLink = regexp.MustCompile(`(?m)(?:\]\(|^\[[^\]]+\]: )([^):#\s]+)(?:[#)]|$)`)

// extract runs a script that unpacks a package in a new directory, and returns the directory.
func extract(t *testing.T, script string, content []byte) string {
	t.Helper()
	dir := t.TempDir()
	runScript(t, "cd "+dir+"; "+script, content)
	return dir
}

func readText(t *testing.T, elements ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(elements...))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// isCode reports whether a path leads into the directories of the source that the packages leave out.
func isCode(target string) bool {
	top, _, _ := strings.Cut(target, "/")
	return slices.Contains([]string{".ci", ".github", "bpf", "cmd", "consensus", "loadbalancer", "pkg", "tests"}, top)
}

// checkInstalled compares a file of the clone with its copy below root, and checks that the copy's links work.
func checkInstalled(t *testing.T, root, file string) {
	t.Helper()
	text := readText(t, root, file)
	if text != readText(t, file) {
		t.Errorf("%s differs from the source", filepath.Join(root, file))
	}
	if path.Ext(file) != ".md" {
		return
	}
	for _, link := range relativeLink.FindAllStringSubmatch(text, -1) {
		target := path.Join(path.Dir(file), link[1])
		_, errSource := os.Stat(target)
		_, errInstalled := os.Stat(filepath.Join(root, target))
		if errSource == nil && errInstalled != nil && !isCode(target) {
			t.Errorf("%s links to %s: add it to the manual in packaging/nfpm.yaml", file, target)
		}
	}
}

// checkManual compares the manual below a prefix, such as /usr, with that of the clone in the working directory.
func checkManual(t *testing.T, prefix string) {
	t.Helper()
	root := filepath.Join(prefix, "share", "doc", "orch")
	checkInstalled(t, root, "CHANGELOG.md")
	err := fs.WalkDir(os.DirFS("."), "docs", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		checkInstalled(t, root, file)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range strings.Fields(string(runScript(t, "git ls-files examples/shop", nil))) {
		checkInstalled(t, root, file)
	}
	hooks := filepath.Join(root, "examples", "address-hooks")
	runScript(t, "cd "+hooks+"; test -x hetzner-dns.sh; test ! -e .env", nil)
}

// Each file of `make dist` has the manual, and its alerts link to the repository that publishes it.
func TestDist(t *testing.T) {
	const fork = "https://forge.example/me/fork"
	need.Program(t, "dpkg-deb")
	enterClone(t)
	t.Chdir("..")
	// The tests' machines have no zip, so tar stands in for it.
	runScript(t, `mkdir tools; printf '#!/bin/sh\ntar -czf "$2" "$3"\n' >tools/zip; chmod +x tools/zip packaging/share.sh`, nil)
	sourceRules := readText(t, "packaging/prometheus/orch-rules.yml")
	for repository, wantRules := range map[string]string{
		"":   sourceRules,
		fork: strings.ReplaceAll(sourceRules, "https://github.com/orch-dev/orch", fork),
	} {
		t.Setenv("RELEASE_REPOSITORY", repository)
		runScript(t, fakeOrch+`rm -rf dist
			for dir in bin dist/linux-amd64 dist/darwin-arm64 dist/windows-amd64; do install -D fake $dir/orch; done
			PATH=$PWD/tools:$PATH NFPM='go run `+nfpm+`' sh packaging/dist.sh
			cd dist
			dpkg-deb -x *.deb deb
			for archive in *.tar.gz *.zip; do tar -xzf $archive; done`, nil)
		prefixes := strings.Fields(string(runScript(t, "ls -d dist/deb/usr dist/orch-*/", nil)))
		if len(prefixes) != 4 {
			t.Fatalf("want a .deb and three archives, got %q", prefixes)
		}
		for _, prefix := range prefixes {
			checkManual(t, prefix)
		}
		for _, dir := range []string{"dist/deb/usr/share/orch", "dist/deb/usr/share/doc/orch/packaging"} {
			if diff := cmp.Diff(wantRules, readText(t, dir, "prometheus/orch-rules.yml")); diff != "" {
				t.Errorf("published at %q, the rules in %s (-want +got):\n%s", repository, dir, diff)
			}
		}
		runScript(t, `cd dist/deb; test -f ".$(sed -n 's/^Documentation=file://p' usr/lib/systemd/system/orch.service)"`, nil)
		homepage := strings.TrimSpace(string(runScript(t, "dpkg-deb -f dist/*.deb Homepage", nil)))
		if homepage != repository {
			t.Errorf("published at %q, the .deb has the home page %q", repository, homepage)
		}
	}
}
