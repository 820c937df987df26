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

	Last = Version05
)

// Recorded are the releases that have left a state with all their features, a store, and their eBPF programs.
var Recorded = []string{Version03, Version04, Version05}

// Hold checks that today's facts include each line of a file. With ORCH_RELEASE, it first adds today's facts to the file.
func Hold(t *testing.T, file string, today []string) {
	t.Helper()
	facts := lines(t, file)
	if os.Getenv("ORCH_RELEASE") != "" {
		facts = slices.Compact(slices.Sorted(slices.Values(slices.Concat(facts, today))))
		if err := os.WriteFile(file, []byte(strings.Join(facts, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	today = slices.Sorted(slices.Values(today))
	for _, fact := range facts {
		if at, found := slices.BinarySearch(today, fact); !found {
			t.Errorf("users may rely on\n\t%s\nbut it is gone or changed; the nearest are now\n\t%q", fact, today[max(at-1, 0):min(at+1, len(today))])
		}
	}
}

func lines(t *testing.T, file string) []string {
	t.Helper()
	return strings.FieldsFunc(string(read(t, file)), func(r rune) bool { return r == '\n' })
}
