// Package terminal writes to the user's terminal safely, asks for its size, and reads confirmations from
// it.
package terminal

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/base/plain"
)

// Writer is standard output or standard error, with control characters escaped. Text from containers, images
// and compose files could otherwise act on the user's terminal.
type Writer struct{ File *os.File }

// Write writes text, which must not end within a UTF-8 character.
func (t Writer) Write(text []byte) (int, error) {
	if _, err := io.WriteString(t.File, plain.Visible(string(text))); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Fd implements what Is and Size need.
func (t Writer) Fd() uintptr { return t.File.Fd() }

// Unfiltered returns the file below a Writer, which writes bytes unchanged. It returns other writers as they
// are.
func Unfiltered(w io.Writer) io.Writer {
	if t, ok := w.(Writer); ok {
		return t.File
	}
	return w
}

// ForContent returns a writer for a file's content: unchanged, except on a real terminal.
func ForContent(w io.Writer) io.Writer {
	if Is(w) {
		return w
	}
	return Unfiltered(w)
}

// Is reports whether a reader or writer is a terminal.
func Is(stream any) bool {
	f, ok := stream.(interface{ Fd() uintptr })
	return ok && term.IsTerminal(int(f.Fd()))
}

// Redraws reports whether a writer is a terminal that understands escape codes.
func Redraws(w io.Writer) bool { return Is(w) && os.Getenv("TERM") != "dumb" }

// Size returns the lines and columns of a terminal, 24 and 80 if they are unknown.
func Size(w io.Writer) (height, width int) {
	if f, ok := w.(interface{ Fd() uintptr }); ok {
		if width, height, err := term.GetSize(int(f.Fd())); err == nil && width > 0 && height > 0 {
			return height, width
		}
	}
	return 24, 80
}

// ShowLine writes a line of progress. On a terminal it overwrites the previous one.
func ShowLine(out io.Writer, line string, last bool) {
	switch {
	case !Redraws(out):
		fmt.Fprintln(out, line)
	case last:
		fmt.Fprint(Unfiltered(out), "\r\x1b[K")
		fmt.Fprintln(out, line)
	default:
		_, width := Size(out)
		fmt.Fprint(Unfiltered(out), "\r\x1b[K", Cut(line, width))
	}
}

// Cut shortens a line to a terminal's width: a wrapped line could not be overwritten whole.
func Cut(line string, width int) string {
	line = plain.Visible(line)
	if r := []rune(line); len(r) >= width {
		return string(r[:max(0, width-2)]) + "…"
	}
	return line
}

// Cells prepares a row for a table, in which line breaks and tabs end a cell.
func Cells(row []string) []string {
	oneLine := strings.NewReplacer("\n", " ", "\t", " ")
	return lists.Map(row, func(cell *string) string { return plain.Visible(oneLine.Replace(*cell)) })
}

// ResetColour is the escape code that ends all colours and styles.
const ResetColour = "\x1b[0m"
