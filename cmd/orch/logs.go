package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plain"
	"github.com/orch-dev/orch/pkg/rpc"
)

const logsHelp = `Lines are in the order of their times, by the clocks of the nodes; new lines appear as they arrive.
Colours are kept. Other control characters could act on your terminal and are escaped.`

// logFlags are the flags of commands that print logs.
type logFlags struct {
	options               api.LogOptions
	tail                  lineCount
	since, until          logTime
	raw, noPrefix, noTask bool
	noTrunc, noColour     bool
	show                  func(line []byte) string // see lineJoiner
}

func (l *logFlags) define(cmd *cobra.Command) {
	l.since, l.until = "0s", "0s"
	f := cmd.Flags()
	f.BoolVarP(&l.options.Follow, "follow", "f", false, "follow log output, also of tasks that start later")
	f.VarP(&l.tail, "tail", "n", "`number` of lines to show from the end of each task's logs (0 or all: all)")
	f.Var(&l.since, "since", "show logs since a `time`, or of this last period, for example 10m")
	f.Var(&l.until, "until", "show logs before a `time`, or before this last period")
	f.BoolVarP(&l.options.Timestamps, "timestamps", "t", false, "show timestamps")
	f.BoolVar(&l.options.Details, "details", false, "show the labels and variables that the logging options add")
	f.BoolVar(&l.raw, "raw", false, "print only what the tasks wrote, with all control characters")
	f.BoolVar(&l.noPrefix, "no-log-prefix", false, "leave out the names of tasks")
	f.BoolVar(&l.noTrunc, "no-trunc", false, "add the IDs of tasks to their names")
	f.BoolVar(&l.noTask, "no-task-ids", false, "leave out the IDs of tasks, also with --no-trunc")
	f.BoolVar(&l.noColour, "no-color", false, "print the names of tasks without colours, as with the variable NO_COLOR")
}

// lineCount is a number of lines. 0 means all.
type lineCount int

func (n *lineCount) Set(text string) error {
	if text == "all" {
		*n = 0
		return nil
	}
	count, err := strconv.Atoi(text)
	if err != nil || count < 0 {
		return errors.New("give a number of lines, or all")
	}
	*n = lineCount(count)
	return nil
}

func (n *lineCount) Type() string   { return "int" }
func (n *lineCount) String() string { return strconv.Itoa(int(*n)) }

// logTime is the value of --since or --until. The duration 0 means no limit.
type logTime string

func (v *logTime) Set(text string) error {
	*v = logTime(text)
	return nil
}

func (v *logTime) Type() string   { return "duration" }
func (v *logTime) String() string { return string(*v) }

func (v *logTime) parse(flag string, now time.Time) (time.Time, error) {
	if before, err := time.ParseDuration(string(*v)); err == nil && before <= 0 {
		if before < 0 {
			return time.Time{}, fmt.Errorf("--%s cannot be negative", flag)
		}
		return time.Time{}, nil
	}
	return parseTime(flag, string(*v), now)
}

// logStream requests logs, and passes them to each.
type logStream func(ctx context.Context, client *rpc.Client, options api.LogOptions, each func(*api.LogChunk) error) error

// print prints the requested logs.
func (l *logFlags) print(cmd *cobra.Command, c *cli, stream logStream) error {
	now := time.Now()
	since, err := l.since.parse("since", now)
	if err != nil {
		return err
	}
	until, err := l.until.parse("until", now)
	if err != nil {
		return err
	}
	if l.options.Follow && !until.IsZero() {
		return errors.New("--follow and --until exclude each other: new lines come after that time")
	}
	client, err := c.daemon()
	if err != nil {
		return err
	}
	l.options.Tail, l.options.Since, l.options.Until = int(l.tail), since, until
	lines := newLineJoiner(unfiltered(cmd.OutOrStdout()), unfiltered(cmd.ErrOrStderr()), !l.noColour && os.Getenv("NO_COLOR") == "")
	lines.raw, lines.plain, lines.ids, lines.stamped = l.raw, l.noPrefix, l.noTrunc && !l.noTask, l.options.Timestamps
	if lines.show = l.show; l.show != nil {
		lines.plain = true
	}
	defer lines.flush()
	return lines.read(cmd.Context(), client, l.options, stream)
}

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
	last        time.Time // of the last chunk
}

// logOutput is standard output or standard error.
type logOutput struct {
	io.Writer
	colours bool // for the names of tasks
}

// lineKey is an output of a task.
type lineKey struct {
	task   api.TaskID
	prefix string
	stderr bool
}

func newLineJoiner(out, errOut io.Writer, colours bool) *lineJoiner {
	return &lineJoiner{
		out: logOutput{out, colours && isTerminal(out)}, errOut: logOutput{errOut, colours && isTerminal(errOut)},
		colours: make(map[string]int), partial: make(map[lineKey][]byte),
	}
}

// read prints the requested logs. With Follow, it continues at another manager when the one that sent
// them is gone.
func (l *lineJoiner) read(ctx context.Context, client *rpc.Client, options api.LogOptions, stream logStream) error {
	for {
		err := stream(ctx, client, options, l.write)
		if err == nil || refused(err) || !options.Follow || l.last.IsZero() {
			return unlessInterrupted(ctx, err)
		}
		options.Since, options.Tail = l.last, 0
		if pause(ctx, retryInterval) != nil {
			return nil
		}
	}
}

func (l *lineJoiner) write(chunk *api.LogChunk) error {
	l.last = time.Now()
	if !chunk.At.IsZero() {
		l.last = chunk.At.Add(1)
	}
	key := lineKey{task: chunk.TaskID, prefix: l.prefix(chunk), stderr: chunk.Stderr}
	if l.raw {
		_, err := l.to(key).Write(chunk.Data)
		return err
	}
	text, begun := chunk.Data, l.partial[key]
	if l.stamped && len(begun) > 0 && !chunk.At.IsZero() { // each part of a long line starts with the time
		_, text, _ = bytes.Cut(text, []byte(" "))
	}
	data := append(begun, text...)
	for {
		i := bytes.IndexByte(data, '\n')
		if i < 0 {
			l.partial[key] = data
			return nil
		}
		if err := l.line(key, data[:i]); err != nil {
			return err
		}
		data = data[i+1:]
	}
}

func (l *lineJoiner) to(key lineKey) logOutput {
	if key.stderr {
		return l.errOut
	}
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

// taskColours are the codes for the names of tasks (SGR): without red, which looks like an error.
var taskColours = []int{36, 33, 32, 35, 34, 96, 93, 92, 95, 94}

// line prints a line without its line break.
func (l *lineJoiner) line(key lineKey, text []byte) error {
	out, prefix := l.to(key), key.prefix
	if out.colours && prefix != "" {
		colour, seen := l.colours[prefix]
		if !seen {
			colour = taskColours[len(l.colours)%len(taskColours)]
			l.colours[prefix] = colour
		}
		prefix = fmt.Sprintf("\x1b[%dm%s%s", colour, prefix, plainColour)
	}
	shown := coloured(string(text))
	if l.show != nil && !key.stderr {
		shown = l.show(text)
	}
	_, err := fmt.Fprintf(out, "%s%s\n", prefix, shown)
	return err
}

// flush prints last lines without a line break.
func (l *lineJoiner) flush() {
	for key, data := range l.partial {
		if len(data) > 0 {
			_ = l.line(key, data)
		}
	}
}
