package links

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

const (
	changelog    = "CHANGELOG.md"
	versionFile  = "cmd/orch/version.go"
	releasesFile = "tests/released/released.go"
)

var (
	// presentVersion captures the version number in versionFile.
	presentVersion = regexp.MustCompile(`(?m)^const release = "([^"]+)"$`)
	// releasedCommit captures the minor version and the commit of a release in releasesFile: Version05 is 0.5.
	releasedCommit = regexp.MustCompile(`Version0(\d+) += "(\w+)"`)
)

// declared returns all matches of a pattern in a file. It fails if there is none.
func declared(root fs.FS, file string, pattern *regexp.Regexp) ([][]string, error) {
	source, err := fs.ReadFile(root, file)
	if err != nil {
		return nil, err
	}
	matches := pattern.FindAllStringSubmatch(string(source), -1)
	if len(matches) == 0 {
		return nil, fmt.Errorf("%s has nothing that matches %s", file, pattern)
	}
	return matches, nil
}

// changelogGaps returns what the changelog lacks. The present version needs a section, and each release needs one
// that names its commit.
func changelogGaps(root fs.FS) ([]string, error) {
	text, err := fs.ReadFile(root, changelog)
	if err != nil {
		return nil, err
	}
	present, err := declared(root, versionFile, presentVersion)
	if err != nil {
		return nil, err
	}
	releases, err := declared(root, releasesFile, releasedCommit)
	if err != nil {
		return nil, err
	}
	bodies := map[string]string{}
	for _, s := range sections(string(text)) {
		bodies[s.title] = s.body
	}

	var gaps []string
	number := present[0][1]
	if _, found := bodies[number]; !found {
		gaps = append(gaps, "a section "+number)
	}
	for _, release := range releases {
		number, commit := "0."+release[1], release[2]
		body := bodies[number] + bodies[number+".0"] // the first releases had numbers of two parts
		if !strings.Contains(body, commit) {
			gaps = append(gaps, fmt.Sprintf("a section %s that begins with the commit %s", number, commit))
		}
	}
	return gaps, nil
}

// section is a heading with its text, up to the next heading of any level.
type section struct {
	title string
	body  string
}

// sections splits a page at its headings. A block of code is reduced to its fence.
func sections(text string) []section {
	var found []section
	for line := range strings.Lines(fenced.ReplaceAllString(text, "```")) {
		if match := heading.FindStringSubmatch(line); match != nil {
			found = append(found, section{title: match[1]})
		} else if len(found) > 0 {
			found[len(found)-1].body += line
		}
	}
	return found
}

func TestChangelogHasEveryVersion(t *testing.T) {
	gaps, err := changelogGaps(repository)
	if err != nil {
		t.Fatal(err)
	}
	for _, gap := range gaps {
		t.Errorf("%s lacks %s", changelog, gap)
	}
}

func TestChangelogGapsAreFound(t *testing.T) {
	const releases = `const (
	Version01 = "aaaaaa1"
	Version02 = "aaaaaa2"
	Version03 = "aaaaaa3"
	Version04 = "aaaaaa4"
)`
	got, err := changelogGaps(fstest.MapFS{
		changelog:    {Data: []byte("# Changelog\n0.5.0\n## 0.4.0\n`aaaaaa4`\n## 0.3\n`aaaaaa2`\n## 0.1\n`aaaaaa1`\n")},
		versionFile:  {Data: []byte(`const release = "0.5.0"`)},
		releasesFile: {Data: []byte(releases)},
	})
	want := []string{
		"a section 0.5.0",
		"a section 0.2 that begins with the commit aaaaaa2",
		"a section 0.3 that begins with the commit aaaaaa3",
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}
