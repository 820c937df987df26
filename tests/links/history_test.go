package links

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var (
	// orchVersion matches the ways in which a sentence names a version of orch, such as "version 0.4" and "0.5 or older".
	orchVersion = regexp.MustCompile(`(?i)\b(?:version|orch) 0\.[1-9]\b|\b0\.[1-9] (?:or|and) (?:older|newer)`)
	// changelogLink matches a link to a section of the changelog.
	changelogLink = regexp.MustCompile(`\[[^\]]*\]\([./]*` + regexp.QuoteMeta(changelog) + `#[^)]+\)`)
)

// upgradeGuide is the only page for users that names versions of orch freely.
const upgradeGuide = "docs/guides/upgrade.md"

// versionRemarks returns the versions of orch that other pages for users name. A remark about the data that an old
// version has left may name that version, as the text of a link to the changelog.
func versionRemarks(pages []page) []string {
	var faults []string
	for _, p := range pages {
		if p.file == upgradeGuide || strings.HasPrefix(p.file, "docs/maintainers/") {
			continue
		}
		text := changelogLink.ReplaceAllString(p.text, "")
		for _, remark := range orchVersion.FindAllString(text, -1) {
			faults = append(faults, fmt.Sprintf("%s: %s", p.file, remark))
		}
	}
	return faults
}

func TestManualStatesThePresent(t *testing.T) {
	for _, fault := range versionRemarks(readManual(t, repository)) {
		t.Errorf("%s: move the remark to %s. If it is about data that outlives the version, link the version to a section there", fault, changelog)
	}
}

func TestVersionRemarksAreFound(t *testing.T) {
	got := versionRemarks([]page{
		{"docs/a.md", "Version 0.3 writes no marks, nor do nodes of 0.4 and older. It takes 0.4 s with restic 0.14 or newer."},
		{"docs/b.md", "A copy from [version 0.4](../CHANGELOG.md#05), [version 0.2](a.md#copies) or version 0.1."},
		{"docs/guides/upgrade.md", "0.5 or older"},
		{"docs/maintainers/a.md", "version 0.4"},
	})
	want := []string{"docs/a.md: Version 0.3", "docs/a.md: 0.4 and older", "docs/b.md: version 0.2", "docs/b.md: version 0.1"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

var (
	// hexWord has the length of a commit's hash, short or whole. The IDs of orch and Docker have other lengths.
	hexWord = regexp.MustCompile(`\b(?:[0-9a-f]{7,8}|[0-9a-f]{40})\b`)
	// transcript is a session on a terminal, whose output may have the IDs of other programs.
	transcript = regexp.MustCompile("(?ms)^```console$.*?^```$")
)

// commitHashes returns the hashes of commits that the pages name. A hash has both digits and letters.
func commitHashes(pages []page) []string {
	var faults []string
	for _, p := range pages {
		for _, word := range hexWord.FindAllString(transcript.ReplaceAllString(p.text, ""), -1) {
			if strings.ContainsAny(word, "0123456789") && strings.ContainsAny(word, "abcdef") {
				faults = append(faults, fmt.Sprintf("%s: %s", p.file, word))
			}
		}
	}
	return faults
}

func TestManualNamesNoCommit(t *testing.T) {
	for _, fault := range commitHashes(readManual(t, repository)) {
		t.Errorf("%s is the hash of a commit: state the present, or link to %s", fault, changelog)
	}
}

func TestCommitHashesAreFound(t *testing.T) {
	text := strings.Join([]string{
		"Faster than 97ace29, with the seed 1000000 and the backup 8d20c6e1f7a4. It was defaced.",
		"```text\nbench -against cb3ba012\n```",
		"```console\n$ restic restore 5f0c9a1e\n```",
	}, "\n")
	got := commitHashes([]page{{"docs/a.md", text}})
	want := []string{"docs/a.md: 97ace29", "docs/a.md: cb3ba012"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
