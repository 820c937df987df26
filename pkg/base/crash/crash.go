// Package crash quotes the output of a program that has failed.
//
//	crash.go  collects the output, and chooses the lines for a message
//	cause.go  finds the line that has the error
package crash

import (
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
)

// Lines is how many last lines of a log Output needs. Go prints the stack of each goroutine below the error.
const Lines = 5000

// Limits in bytes.
const (
	maxKept  = 512 << 10 // of the output
	maxLine  = 300       // of a quoted line
	maxQuote = 2000      // of a whole quote, which the managers store with each failed task
)

// A quote has at most these many lines on each side of the cause, and from the end of the output.
const (
	linesAround = 12
	linesAtEnd  = 5
)

// gap stands for lines that a quote leaves out.
const gap = "..."

// Output keeps the end of a program's output. It is safe for concurrent use.
type Output struct {
	// Secrets are hidden in the quote.
	Secrets api.SecretValues

	mu   sync.Mutex
	text []byte
}

func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text = append(o.text, p...)
	if len(o.text) > 2*maxKept {
		o.text = slices.Clone(o.text[len(o.text)-maxKept:])
	}
	return len(p), nil
}

// Quote returns the output for the end of a message; "" if there is none. The first line has the error, because events
// and lists show only that line. The lines around the error and the last lines follow, in their order.
func (o *Output) Quote() string {
	lines := o.lines()
	if len(lines) == 0 {
		return ""
	}
	cause := causeIn(lines)
	quote := []string{strings.TrimSpace(lines[cause])}
	shown := shownLines(lines, cause)
	for n, i := range shown {
		if n > 0 && shown[n-1] < i-1 {
			quote = append(quote, gap)
		}
		if n > 0 || i != cause {
			quote = append(quote, lines[i])
		}
	}
	return strings.Join(quote, "\n")
}

// lines returns the lines that are not empty, each within maxLine.
func (o *Output) lines() (lines []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	text := plain.Colour.ReplaceAllString(strings.ToValidUTF8(string(o.text), ""), "")
	for line := range strings.Lines(o.Secrets.HideIn(text)) {
		if line = strings.TrimRight(line, " \t\r\n"); line != "" {
			lines = append(lines, api.Shortened(line, maxLine))
		}
	}
	return lines
}

// shownLines returns the indexes of the lines that a quote has room for, sorted.
func shownLines(lines []string, cause int) (shown []int) {
	wanted := []int{cause}
	for distance := 1; distance <= linesAround; distance++ {
		if distance <= linesAtEnd {
			wanted = append(wanted, len(lines)-distance)
		}
		wanted = append(wanted, cause+distance, cause-distance)
	}
	room := maxQuote - len(lines[cause]) - len("\n"+gap)
	for _, i := range wanted {
		if i < 0 || i >= len(lines) || slices.Contains(shown, i) {
			continue
		}
		room -= len("\n") + len(lines[i])
		if room < 0 {
			break
		}
		shown = append(shown, i)
	}
	slices.Sort(shown)
	return shown
}
