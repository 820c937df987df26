// Package released has what the releases of orch have offered and stored, for tests that hold later versions to it.
// README.md says how to add a release.
package released

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// The commits of the releases.
const (
	Version01 = "71dcfa0"
	Version02 = "da97939"
	Version03 = "12b7936"
	Version04 = "cb3ba01"
	Version05 = "97ace29"
	Version06 = "f3650d3"

	Last = Version06
)

// Recorded are the releases that have left a state with all their features, a store, and their eBPF programs.
var Recorded = []string{Version03, Version04, Version05, Version06}

// Hold checks that today's facts include each line of a file. With ORCH_RELEASE, it first replaces the file by today's facts.
func Hold(t *testing.T, file string, today []string) {
	t.Helper()
	today = slices.Compact(slices.Sorted(slices.Values(today)))
	if os.Getenv("ORCH_RELEASE") != "" {
		if err := os.WriteFile(file, []byte(strings.Join(today, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, fact := range lines(t, file) {
		if at, found := slices.BinarySearch(today, fact); !found {
			t.Errorf("users may rely on\n\t%s\nbut it is gone or changed; the nearest are now\n\t%q", fact, today[max(at-1, 0):min(at+1, len(today))])
		}
	}
}

func lines(t *testing.T, file string) []string {
	t.Helper()
	return strings.FieldsFunc(string(read(t, file)), func(r rune) bool { return r == '\n' })
}
