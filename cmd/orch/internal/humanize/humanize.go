// Package humanize formats IDs, times and messages for tables and progress lines.
package humanize

import (
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/overview"
	"github.com/orch-dev/orch/pkg/plain"
)

// ShortID is the part of an ID that tables show.
func ShortID[T ~string](id T) string { return string(id[:min(12, len(id))]) }

// Age returns the time since then in one unit, "" if then is not set.
func Age(then time.Time) string {
	if then.IsZero() {
		return ""
	}
	return overview.Duration(time.Since(then))
}

// Minute formats a time to the minute.
func Minute(t time.Time) string { return t.Local().Format("2006-01-02 15:04") }

// OneLine shortens a message to a table cell of at most that many characters.
func OneLine(s string, most int) string {
	s = plain.Visible(strings.Join(strings.Fields(s), " "))
	if r := []rune(s); len(r) > most {
		return string(r[:most-3]) + "..."
	}
	return s
}

// WaitingFor names the nodes that a command waits for, "" if there are none.
func WaitingFor(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return ", waiting for " + OneLine(strings.Join(nodes, ", "), 60)
}

// Indented indents all lines but the first, so that no line of a container's output looks
// like a line of orch.
func Indented(text, indent string) string {
	return strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+indent)
}

// Labels returns labels as KEY=VALUE, sorted and separated by commas.
func Labels(labels map[string]string) string { return strings.Join(lists.Pairs(labels), ",") }

// Ago returns the time since then as Docker words it.
func Ago(then time.Time) string { return units.HumanDuration(time.Since(then)) + " ago" }

// Size returns an amount of memory for people, "" for none.
func Size(bytes int64) string {
	if bytes == 0 {
		return ""
	}
	return units.BytesSize(float64(bytes))
}
