package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/overview"
	"github.com/orch-dev/orch/pkg/plain"
)

// shortID is the part of an ID that tables show.
func shortID[T ~string](id T) string { return string(id[:min(12, len(id))]) }

// age returns the time since then in one unit, "" if then is not set.
func age(then time.Time) string {
	if then.IsZero() {
		return ""
	}
	return overview.Duration(time.Since(then))
}

// minute formats a time to the minute.
func minute(t time.Time) string { return t.Local().Format("2006-01-02 15:04") }

// oneLine shortens a message to a table cell of at most that many characters.
func oneLine(s string, most int) string {
	s = plain.Visible(strings.Join(strings.Fields(s), " "))
	if r := []rune(s); len(r) > most {
		return string(r[:most-3]) + "..."
	}
	return s
}

// waitingFor names the nodes that a command waits for, "" if there are none.
func waitingFor(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return ", waiting for " + oneLine(strings.Join(nodes, ", "), 60)
}

// indented indents all lines but the first, so that no line of a container's output looks
// like a line of orch.
func indented(text, indent string) string {
	return strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+indent)
}

// keyValues reads the values of a flag that takes KEY=VALUE. It returns nil if there are none.
func keyValues(flag string, list []string) (map[string]string, error) {
	var out map[string]string
	for _, text := range list {
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("--%s %q: give KEY=VALUE", flag, text)
		}
		if out == nil {
			out = make(map[string]string)
		}
		out[key] = value
	}
	return out, nil
}
