package crash

import (
	"regexp"
	"slices"
	"strings"
)

// maxLater is how many lines may follow a cause, apart from stack traces. The program has survived an earlier error.
const maxLater = 20

// rank is how likely a line is to name the cause.
type rank int

const (
	rankTrace     rank = iota // empty, or a part of a stack trace
	rankDetail                // indented
	rankOrdinary              // any other line
	rankComplaint             // it has a word such as "failed"
	rankVerdict               // a runtime names the error that ends the program
)

func anyOf(patterns ...string) *regexp.Regexp {
	return regexp.MustCompile(strings.Join(patterns, "|"))
}

var verdict = anyOf(
	`^(panic|fatal error): `,                 // Go
	`^(PHP )?(Fatal|Parse) error: `,          // PHP
	`^Exception in thread "`, `^Caused by: `, // Java, whose last cause is the first that happened
	`^\s+\[cause\]: `, // Node.js, likewise
	`^[\w.$]*(Error|Exception)( \[\w+\])?(: |$)`, // Node.js, Python, Java
	`^\S+:\d+(:\d+)?: error: `,                   // compilers
	`\bFATAL\b`,                                  // logs
)

var trace = anyOf(
	`^\s*$`, `^\s+at `, `^\s*(\^+|})$`,
	`^Require stack:$`, `^- /`, `^Node\.js v\d`, "^\\(Use `node ", // Node.js
	`^Stack trace:$`, `^#\d+ `, // PHP
	`^goroutine \d+ `, `^created by `, `^\S+\(.*\)$`, `^\.\.\.\d+ frames elided`, // Go
)

var complaint = regexp.MustCompile(`(?i)\b(error|exception|fatal|panic|emerg|failed|cannot|can't|could not|unable|denied|refused|invalid|missing|no such|not (found|defined|set))\b`)

// causeIn returns the index of the line that says why a program has failed: the last one of the highest rank near the
// end. There is at least one line.
func causeIn(lines []string) int {
	cause := len(lines) - 1
	best := rankTrace
	later := 0
	for i := range slices.Backward(lines) {
		r := rankOf(lines, i)
		if r > best {
			cause = i
			best = r
		}
		if r >= rankOrdinary {
			later++
		}
		if r == rankVerdict || later > maxLater {
			break
		}
	}
	return cause
}

func rankOf(lines []string, i int) rank {
	switch line := lines[i]; {
	case verdict.MatchString(line):
		return rankVerdict
	case trace.MatchString(line):
		return rankTrace
	case isIndented(line):
		return rankDetail
	case endsTraceback(lines[:i]):
		return rankVerdict
	case complaint.MatchString(line):
		return rankComplaint
	}
	return rankOrdinary
}

// endsTraceback reports whether lines end with a traceback of Python. The next line has the exception, whatever its name.
func endsTraceback(lines []string) bool {
	for i, line := range slices.Backward(lines) {
		if !isIndented(line) {
			return i < len(lines)-1 && strings.HasSuffix(line, "Traceback (most recent call last):")
		}
	}
	return false
}

func isIndented(line string) bool {
	return strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t")
}
