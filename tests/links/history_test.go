package links

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// orchVersion matches the ways in which a sentence names a version of orch, such as "version 0.4" and "0.5 or older".
var orchVersion = regexp.MustCompile(`(?i)\b(?:version|orch) 0\.[1-9]\b|\b0\.[1-9] (?:or|and) (?:older|newer)`)

// versionPages are the pages for users that may name versions of orch.
var versionPages = []string{"docs/reference/versions.md", "docs/guides/upgrade.md"}

// versionRemarks returns the versions of orch that other pages for users name.
func versionRemarks(pages []page) []string {
	var faults []string
	for _, p := range pages {
		if slices.Contains(versionPages, p.file) || strings.HasPrefix(p.file, "docs/maintainers/") {
			continue
		}
		for _, remark := range orchVersion.FindAllString(p.text, -1) {
			faults = append(faults, fmt.Sprintf("%s: %s", p.file, remark))
		}
	}
	return faults
}

func TestOldVersionsStandOnOnePage(t *testing.T) {
	for _, fault := range versionRemarks(readManual(t, repository)) {
		t.Errorf("%s: move the remark to %s, and leave a link if data is at risk", fault, versionPages[0])
	}
}

func TestVersionRemarksAreFound(t *testing.T) {
	got := versionRemarks([]page{
		{"docs/a.md", "Version 0.3 writes no marks, nor do nodes of 0.4 and older. It takes 0.4 s with restic 0.14 or newer."},
		{"docs/reference/versions.md", "0.5 or older"},
		{"docs/maintainers/a.md", "version 0.4"},
	})
	want := []string{"docs/a.md: Version 0.3", "docs/a.md: 0.4 and older"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
