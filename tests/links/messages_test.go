package links

import (
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

var (
	// projectLink matches a link to the project's web pages. An import path has no scheme.
	projectLink = regexp.MustCompile(`https?://\S*orch-dev\S*`)
	// pageInText matches the ways to name a page without package manual.
	pageInText = regexp.MustCompile(`docs/[\w/-]+\.md|[Tt]he guide (?:to \w+|[A-Z]\w+)`)
	// uncertainURL matches the code that makes a link in a program that may not be published.
	uncertainURL = regexp.MustCompile(`manual\.(?:DefaultRepository|\w+(?:\(.*\))?\.URL\b)`)
)

// seeFile has the values of doctor's field see, which is always a URL.
const seeFile = "pkg/plan/doctor/doctor.go"

// stringLiterals returns the strings in Go code, one a line.
func stringLiterals(source []byte) string {
	var (
		s        scanner.Scanner
		literals strings.Builder
	)
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	for {
		_, kind, literal := s.Scan()
		if kind == token.EOF {
			return literals.String()
		}
		if kind == token.STRING {
			literals.WriteString(literal + "\n")
		}
	}
}

// isShipped reports whether a file or directory becomes part of the program or its packages, and must name pages
// through package manual. The alert rules need URLs, which packaging/share.sh sets.
func isShipped(file string) bool {
	if file == "pkg/base/manual" || file == "packaging/prometheus/orch-rules.yml" {
		return false
	}
	if path.Base(file) == "testdata" || strings.HasSuffix(file, "_test.go") {
		return false
	}
	top, _, _ := strings.Cut(file, "/")
	return slices.Contains([]string{".", "cmd", "consensus", "examples", "loadbalancer", "packaging", "pkg"}, top)
}

// literalPages returns the links to the project in shipped files, and the pages that strings of Go code and the web UI's templates name.
func literalPages(root fs.FS) (faults []string, err error) {
	err = fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && !isShipped(file):
			return fs.SkipDir
		case entry.IsDir() || !isShipped(file):
			return nil
		}
		text, err := fs.ReadFile(root, file)
		found := projectLink.FindAllString(string(text), -1)
		switch path.Ext(file) {
		case ".go":
			found = append(found, pageInText.FindAllString(stringLiterals(text), -1)...)
		case ".html":
			found = append(found, pageInText.FindAllString(string(text), -1)...)
		}
		if file != seeFile {
			found = append(found, uncertainURL.FindAllString(string(text), -1)...)
		}
		for _, literal := range found {
			faults = append(faults, fmt.Sprintf("%s: %s", file, literal))
		}
		return err
	})
	return faults, err
}

func TestMessagesUsePackageManual(t *testing.T) {
	faults, err := literalPages(repository)
	if err != nil {
		t.Fatal(err)
	}
	for _, fault := range faults {
		t.Errorf("%s: the reader may not have this page: name it with the method String of a constant in pkg/base/manual", fault)
	}
}

func TestLiteralPagesAreFound(t *testing.T) {
	got, err := literalPages(fstest.MapFS{
		"pkg/base/manual/pages.go":                {Data: []byte(`const A Page = "docs/a.md"`)},
		"packaging/orch.service":                  {Data: []byte("Documentation=https://github.com/orch-dev/orch")},
		"pkg/a/a.go":                              {Data: []byte("import \"github.com/orch-dev/orch/pkg/b\" // docs/b.md\nconst a = `see docs/a.md, or the guide Upgrade`")},
		"pkg/a/a_test.go":                         {Data: []byte(`const want = "docs/a.md"`)},
		"pkg/a/b.go":                              {Data: []byte("var a, b = manual.A.URL(), manual.A.String()")},
		"pkg/operate/webui/webpages/views/a.html": {Data: []byte(`<a href="/docs/a.md">`)},
		seeFile: {Data: []byte("var see = manual.A.URL()")},
	})
	want := []string{
		"packaging/orch.service: https://github.com/orch-dev/orch", "pkg/a/a.go: docs/a.md", "pkg/a/a.go: the guide Upgrade",
		"pkg/a/b.go: manual.A.URL", "pkg/operate/webui/webpages/views/a.html: docs/a.md",
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}
