package cmdtest

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
)

// OnlyFirst checks that each filter matches only the first entry.
func OnlyFirst[T any](t *testing.T, known []filter.Key[T], entries []T, filters ...string) {
	t.Helper()
	for _, f := range filters {
		found, err := filter.Apply([]string{f}, known, slices.Clone(entries))
		if diff := cmp.Diff(entries[:1], found, cmpopts.EquateComparable(netip.Addr{})); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", f, err, diff)
		}
	}
}

func TableText(t *testing.T, heading []string, rows [][]string) string {
	t.Helper()
	var out bytes.Buffer
	if err := (&table.Flags{Format: "table"}).Print(&out, nil, heading, rows, nil); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// HasInOrder checks that a text has the parts in their order, each exactly once.
func HasInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	at := 0
	for _, part := range parts {
		if strings.Count(text, part) != 1 || strings.Index(text, part) < at {
			t.Errorf("%q is missing, repeated or too early in:\n%s", part, text)
			return
		}
		at = strings.Index(text, part)
	}
}
