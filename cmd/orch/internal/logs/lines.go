package logs

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
)

// lineJoiner prints whole lines, prefixed with their task. Parts of lines arrive in any order.
type lineJoiner struct {
	out, errOut logOutput
	raw         bool                     // print exactly what arrives
	plain       bool                     // without prefix
	ids         bool                     // with the IDs of tasks
	stamped     bool                     // the output has timestamps
	show        func(line []byte) string // replaces lines of standard output; nil: they stay, with safe control characters
	colours     map[string]int
	partial     map[lineKey][]byte
}

func (l *lineJoiner) write(chunk *api.LogChunk) error {
	key := lineKey{task: chunk.TaskID, prefix: l.prefix(chunk), stderr: chunk.Stderr}
	if l.raw {
		_, err := l.to(key).Write(chunk.Data)
		return err
	}
	text, begun := chunk.Data, l.partial[key]
	if l.stamped && len(begun) > 0 && !chunk.At.IsZero() { // each part of a long line starts with the time
		_, text, _ = bytes.Cut(text, []byte(" "))
	}
	for part := range bytes.Lines(text) {
		begun = append(begun, part...)
		line, isWhole := bytes.CutSuffix(begun, []byte("\n"))
		if !isWhole {
			break
		}
		if err := l.line(key, line); err != nil {
			return err
		}
		begun = begun[:0]
	}
	l.partial[key] = begun
	return nil
}

// to returns an output. It flushes the other one, so that a terminal shows both in order.
func (l *lineJoiner) to(key lineKey) logOutput {
	if key.stderr {
		_ = l.out.Flush() // see flush
		return l.errOut
	}
	_ = l.errOut.Flush()
	return l.out
}

// prefix returns the name of a chunk's task.
func (l *lineJoiner) prefix(chunk *api.LogChunk) string {
	name := chunk.Task
	switch {
	case l.plain:
		return ""
	case l.ids && chunk.TaskID != "":
		name += "." + string(chunk.TaskID)
	}
	return plain.Visible(name+"@"+chunk.Node) + " | "
}

// line prints a line without its line break.
func (l *lineJoiner) line(key lineKey, text []byte) error {
	out, prefix := l.to(key), key.prefix
	if out.colours && prefix != "" {
		colour, seen := l.colours[prefix]
		if !seen {
			colour = taskColours[len(l.colours)%len(taskColours)]
			l.colours[prefix] = colour
		}
		prefix = fmt.Sprintf("\x1b[%dm%s%s", colour, prefix, terminal.ResetColour)
	}
	shown := coloured(string(text))
	if l.show != nil && !key.stderr {
		shown = l.show(text)
	}
	_, _ = out.WriteString(prefix) // the last write returns the error
	_, _ = out.WriteString(shown)
	return out.WriteByte('\n')
}

// flush prints the buffered lines. After an error, each later write and flush of that output returns it too.
func (l *lineJoiner) flush() error {
	outErr := l.out.Flush()
	errOutErr := l.errOut.Flush() // also after a failure of the other output
	return errors.Join(outErr, errOutErr)
}

// finish prints the rest, also last lines without a line break.
func (l *lineJoiner) finish() error {
	for key, data := range l.partial {
		if len(data) > 0 {
			_ = l.line(key, data)
		}
	}
	return l.flush()
}

// logOutput is standard output or standard error.
type logOutput struct {
	*bufio.Writer
	colours bool // for the names of tasks
}

func newLogOutput(to io.Writer, colours bool) logOutput {
	const buffer = 64 << 10 // about a batch of lines
	return logOutput{bufio.NewWriterSize(to, buffer), colours && terminal.Redraws(to)}
}

// lineKey is an output of a task.
type lineKey struct {
	task   api.TaskID
	prefix string
	stderr bool
}

func newLineJoiner(out, errOut io.Writer, colours bool) *lineJoiner {
	return &lineJoiner{
		out: newLogOutput(out, colours), errOut: newLogOutput(errOut, colours),
		colours: make(map[string]int), partial: make(map[lineKey][]byte),
	}
}

// taskColours are the codes for the names of tasks (SGR): without red, which looks like an error.
var taskColours = []int{36, 33, 32, 35, 34, 96, 93, 92, 95, 94}

// coloured returns a line of a container's output with its colours, reset at the end, and
// other control characters escaped.
func coloured(line string) string {
	line = strings.TrimSuffix(line, "\r") // from a container with a terminal
	if !strings.Contains(line, "\x1b") {
		return plain.Visible(line)
	}
	var out strings.Builder
	last, from := terminal.ResetColour, 0
	for _, at := range plain.Colour.FindAllStringIndex(line, -1) {
		last = line[at[0]:at[1]]
		out.WriteString(plain.Visible(line[from:at[0]]) + last)
		from = at[1]
	}
	out.WriteString(plain.Visible(line[from:]))
	if last != terminal.ResetColour && last != "\x1b[m" {
		out.WriteString(terminal.ResetColour)
	}
	return out.String()
}
