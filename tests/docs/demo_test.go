package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var (
	// trouble matches the words that make a newcomer wonder whether something went wrong.
	trouble = regexp.MustCompile(`(?i)^orch: |\b(warning|error|fail\w*|risks|los[st]|cannot|refus\w+|down|unhealthy|broken|stale|degraded|signal|timed out|not found)\b`)
	// narration matches the lines that report nothing: commands, notes and advice.
	narration = regexp.MustCompile(`^(\$ |Note: |If |Take it down|  \S*orch lab|  VERSION=)`)
	quotation = regexp.MustCompile(`"([^"]+)"`)
	setUpStep = regexp.MustCompile(`^done +\d+ s  \w`)
)

// checkDemo checks the whole output of make demo.
func checkDemo(t *testing.T, output string) {
	t.Helper()
	setUp, story, _ := strings.Cut(output, "\n== ")
	lines := strings.Split(strings.TrimSpace(setUp), "\n")
	others := slices.DeleteFunc(slices.Clone(lines), setUpStep.MatchString)
	if len(lines) != 5 || len(others) != 2 {
		t.Errorf("the set-up must print its heading, an empty line and three steps, and nothing else:\n%s", setUp)
	}
	for _, line := range unexplained(story) {
		t.Errorf("the demo shows trouble that no note of its part quotes: %s", line)
	}
}

// unexplained returns the lines of the demo's story that look like trouble, unless a note of the same part quotes them.
func unexplained(story string) (lines []string) {
	for part := range strings.SplitSeq(story, "\n== ") {
		_, text, _ := strings.Cut(part, "\n") // without the heading
		quoted := quotedInNotes(text)
		for line := range strings.SplitSeq(text, "\n") {
			if narration.MatchString(line) || !trouble.MatchString(line) {
				continue
			}
			isQuoted := slices.ContainsFunc(quoted, func(words string) bool { return strings.Contains(line, words) })
			if !isQuoted {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func quotedInNotes(text string) (quoted []string) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "Note: ") {
			continue
		}
		for _, match := range quotation.FindAllStringSubmatch(line, -1) {
			quoted = append(quoted, match[1])
		}
	}
	return quoted
}

func TestUnexplained(t *testing.T) {
	const story = `No request fails
warning: volume a becomes mirrored
warning: n2's clock is wrong
Note: "becomes mirrored" announces a restart.
== The next part
$ orch lab down
warning: volume b becomes mirrored
  1.0s  web.1 failed: exit 1
orch: no leader`
	want := []string{"warning: n2's clock is wrong", "warning: volume b becomes mirrored", "  1.0s  web.1 failed: exit 1", "orch: no leader"}
	if diff := cmp.Diff(want, unexplained(story)); diff != "" {
		t.Errorf("unexplained lines (-want +got):\n%s", diff)
	}
}
