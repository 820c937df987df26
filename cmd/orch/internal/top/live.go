package top

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

const (
	topInterval = 2 * time.Second
	// topPatience limits a refresh. After that the display says that it is old.
	topPatience = 10 * time.Second

	// The alternate screen, without a cursor. Lines do not wrap: characters may be two columns wide.
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"

	ctrlC, ctrlD = 3, 4
)

// liveTop is top on a terminal.
type liveTop struct {
	out     io.Writer
	view    topView
	cluster *overview.Cluster
	failure error // of the last refresh
}

// showLive refreshes the display until the user quits. It keeps the last display while no manager
// answers.
func showLive(cmd *cobra.Command, source *topSource, view topView, cluster *overview.Cluster) error {
	ctx, cancel := signal.NotifyContext(cmd.Context(), syscall.SIGHUP, syscall.SIGQUIT)
	defer cancel()
	keys, restore, err := readKeys(ctx, cmd.InOrStdin())
	if err != nil {
		return err
	}
	defer restore()
	resized := terminal.Resizes(ctx, cmd.OutOrStdout())
	t := &liveTop{out: terminal.Unfiltered(cmd.OutOrStdout()), view: view, cluster: cluster}
	fmt.Fprint(t.out, enterScreen)
	defer fmt.Fprint(t.out, leaveScreen)

	answers := refresh(ctx, source)
	for {
		t.draw()
		select {
		case <-ctx.Done():
			return nil
		case <-resized:
		case key := <-keys:
			if quit := t.press(key); quit {
				return nil
			}
		case a := <-answers:
			if t.failure = a.err; a.err == nil {
				t.cluster = a.cluster
			}
		}
	}
}

type topAnswer struct {
	cluster *overview.Cluster
	err     error
}

// refresh asks at each topInterval until ctx ends.
func refresh(ctx context.Context, source *topSource) <-chan topAnswer {
	answers := make(chan topAnswer)
	go func() {
		for wait.Sleep(ctx, topInterval) {
			limited, cancel := context.WithTimeout(ctx, topPatience)
			cluster, err := source.ask(limited, true)
			if err != nil && limited.Err() != nil {
				err = fmt.Errorf("the manager does not answer within %v", topPatience)
			}
			cancel()
			select {
			case answers <- topAnswer{cluster, err}:
			case <-ctx.Done():
			}
		}
	}()
	return answers
}

// readKeys returns the keys that the user presses, none if in is not a terminal.
func readKeys(ctx context.Context, in io.Reader) (_ <-chan byte, restore func(), _ error) {
	file, ok := in.(*os.File)
	if !ok || !terminal.Is(file) {
		return nil, func() {}, nil
	}
	fd := int(file.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return nil, nil, fmt.Errorf("set up the terminal: %w", err)
	}
	keys := make(chan byte)
	go func() {
		for key := make([]byte, 1); ctx.Err() == nil; {
			if _, err := terminal.Keys(file).Read(key); err != nil { // the terminal is closed
				key[0] = 'q'
			}
			select {
			case keys <- key[0]:
			case <-ctx.Done():
			}
		}
	}()
	return keys, func() { _ = term.Restore(fd, before) }, nil
}

var orderKeys = map[byte]string{'c': "cpu", 'm': "memory", 'n': "connections"}

func (t *liveTop) press(key byte) (quit bool) {
	t.view.order = cmp.Or(orderKeys[key], t.view.order)
	if key == 't' {
		t.view.tasks = !t.view.tasks
	}
	return key == 'q' || key == 'Q' || key == ctrlC || key == ctrlD
}

// draw overwrites each line of the screen. Clearing the screen first would flicker.
func (t *liveTop) draw() {
	height, width := terminal.Size(t.out)
	lines := make([]topLine, height)
	copy(lines, t.view.lines(t.cluster, height-1, width))
	lines[height-1] = t.footer(width)
	var screen strings.Builder
	for i, line := range lines {
		if line.style == styleReverse {
			line.text += strings.Repeat(" ", width-utf8.RuneCountInString(line.text))
		}
		fmt.Fprintf(&screen, "\x1b[%dH\x1b[K%s%s%s", i+1, line.style, line.text, terminal.ResetColour)
	}
	fmt.Fprint(t.out, screen.String())
}

func (t *liveTop) footer(width int) topLine {
	other := "tasks"
	if t.view.tasks {
		other = "services"
	}
	line := topLine{text: fmt.Sprintf("by %-11s   c cpu   m memory   n connections   t %s   q quit", t.view.order, other)}
	if t.failure != nil {
		line = topLine{"NOT LIVE: " + terminal.Cells([]string{t.failure.Error()})[0], styleReverse}
	}
	line.text = fit.Text(line.text, width, true)
	return line
}
