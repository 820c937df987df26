package links

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// minOwnWords is how many words a section needs beside its link, so that it is worth a heading.
const minOwnWords = 25

var (
	wholeLink = regexp.MustCompile(`\[[^\]]*\]\([^)]*\)`)
	listItem  = regexp.MustCompile(`(?m)^- `)
)

// page is a file of the manual.
type page struct {
	file string
	text string
}

// commandsPage is generated from the program's help.
const commandsPage = "docs/commands.md"

// readManual returns the pages below docs, without commandsPage.
func readManual(t *testing.T, root fs.FS) []page {
	t.Helper()
	var pages []page
	err := fs.WalkDir(root, "docs", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(file) != ".md" || file == commandsPage {
			return err
		}
		text, err := fs.ReadFile(root, file)
		pages = append(pages, page{file, string(text)})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

// section is a heading with its text, up to the next heading of any level.
type section struct {
	level int
	title string
	body  string
}

// sections splits a page at its headings. A block of code is reduced to its fence.
func sections(text string) []section {
	var found []section
	for line := range strings.Lines(fenced.ReplaceAllString(text, "```")) {
		if match := heading.FindStringSubmatch(line); match != nil {
			found = append(found, section{level: strings.Index(line, " "), title: match[1]})
		} else if len(found) > 0 {
			found[len(found)-1].body += line
		}
	}
	return found
}

// isPointer reports whether a text is little more than a link. Code, a table or a list of several items is content.
func isPointer(body string) bool {
	if !wholeLink.MatchString(body) {
		return false
	}
	for _, start := range []string{"\n```", "\n    ", "\n|"} {
		if strings.Contains(body, start) {
			return false
		}
	}
	if len(listItem.FindAllString(body, -1)) > 1 {
		return false
	}
	return len(strings.Fields(wholeLink.ReplaceAllString(body, ""))) < minOwnWords
}

// pointers returns the pages and sections that are little more than a link. Subsections count as content.
func pointers(pages []page) []string {
	var faults []string
	for _, p := range pages {
		all := sections(p.text)
		for i, s := range all {
			hasSubsections := i+1 < len(all) && all[i+1].level > s.level
			if !hasSubsections && isPointer(s.body) {
				faults = append(faults, fmt.Sprintf("%s: %s", p.file, s.title))
			}
		}
	}
	return faults
}

func TestNoPageOrSectionIsOnlyALink(t *testing.T) {
	for _, fault := range pointers(readManual(t, repository)) {
		t.Errorf(`%s is little more than a link: remove it, or make it an item of a list, with <a id="…"> if it is released`, fault)
	}
}

func TestPointersAreFound(t *testing.T) {
	guide := strings.Join([]string{
		"# Guide", "See [a](a.md).",
		"## Link", "The reference has [the rules](a.md).",
		"## List", "- [a](a.md)\n- [b](b.md)",
		"## Code", "Run [this](a.md):\n\n```\n# comment\n```",
		"## Table", "| a |\n|---|\n| [a](a.md) |",
		"## Short", "No link.",
		"## Long", strings.Repeat("word ", minOwnWords) + "[a](a.md)",
		"## Last", "- [a](a.md)",
	}, "\n\n")
	got := pointers(readManual(t, fstest.MapFS{
		"docs/guide.md": {Data: []byte(guide)},
		"docs/old.md":   {Data: []byte("# Moved\n\nSee [the guide](guide.md).\n")},
	}))
	want := []string{"docs/guide.md: Link", "docs/guide.md: Last", "docs/old.md: Moved"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
