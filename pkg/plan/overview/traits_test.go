package overview

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestEachCodeHasItsRow(t *testing.T) {
	page, pageErr := os.ReadFile("../../../docs/on-call.md")
	source, sourceErr := os.ReadFile("../../api/problem.go")
	if pageErr != nil || sourceErr != nil {
		t.Fatal(pageErr, sourceErr)
	}
	var codes []api.ProblemCode
	for _, declared := range regexp.MustCompile(`ProblemCode = "(.*)"`).FindAllStringSubmatch(string(source), -1) {
		codes = append(codes, api.ProblemCode(declared[1]))
	}
	slices.Sort(codes)
	if diff := cmp.Diff(codes, api.SortedKeys(traits)); diff != "" {
		t.Errorf("(-codes +rows):\n%s", diff)
	}
	sections := map[string]bool{}
	for _, heading := range regexp.MustCompile(`(?m)^##? (.*)`).FindAllStringSubmatch(string(page), -1) {
		sections[strings.ReplaceAll(strings.ToLower(heading[1]), " ", "-")] = true
	}
	for code, row := range traits {
		if !sections[row.Section] {
			t.Errorf("%s: docs/on-call.md has no section %q", code, row.Section)
		}
	}
}
