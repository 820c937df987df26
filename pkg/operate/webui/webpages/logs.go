package webpages

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"regexp"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/rpc/resume"
)

const (
	// tailLines is how many past lines of each task the view begins with. A search, and a
	// log that continues, look at searchLines. views/logs.html states the limits.
	tailLines   = 200
	searchLines = 10000
	// maxLine limits a line, in bytes.
	maxLine = 8 << 10
	// Lines are sent at intervals of linesRest, and only the last maxLines of each interval: the browser
	// keeps no more.
	linesRest = 200 * time.Millisecond
	maxLines  = 2000
	// maxMarks limits the marked occurrences in a line: a single letter would have thousands.
	maxMarks = 10
	// clockSkew covers the differences between the nodes' clocks and delays, where one time stands for all tasks.
	clockSkew = 10 * time.Second
	// logColours is the number of colours for tasks in page.css.
	logColours = 6
)

// logFilter selects the output of a stack, or of a service or task.
type logFilter struct {
	stack, name, search string
	show                logKind
	after               time.Time // of the last line that the browser has; zero: none
}

// logsView shows a form. The output that it selects follows in the same stream.
func logsView(v *visit) (string, any, error) {
	of := v.Get("of")
	if of == "" {
		return "Logs", "", nil
	}
	v.log = &logFilter{name: of, search: v.Get("q"), show: logKind(v.Get("show")), after: v.lastLine}
	subject := of
	if stack, ok := strings.CutPrefix(of, "stack:"); ok {
		v.log.stack, subject = stack, "stack "+stack
	} else if find(v.Services, func(s *api.ServiceEntry) bool { return s.Spec.Name == of }) == nil {
		if why, err := ask(v, api.CallWhy, &api.WhyRequest{Name: of}); err == nil { // else the output says what is wrong
			subject = why.Name
		}
	}
	return "Logs of " + subject, subject, nil
}

// logLine is a line of a task's output.
type logLine struct {
	At     time.Time
	Output string // names the task's standard output or standard error
	Task   string
	Colour uint32
	Parts  []textPart
	Failed bool // a request with a 5xx response
	Notice bool // see isNotice
}

type textPart struct {
	Text  string
	Found bool
}

// follow sends the matching lines until the output ends, and then says why it has ended.
func (f *logFilter) follow(ctx context.Context, client *rpc.Client, out *stream) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lines, ended := make(chan logLine), make(chan error, 1)
	go func() {
		ended <- f.read(ctx, client, func(line logLine) {
			select {
			case lines <- line:
			case <-ctx.Done():
			}
		})
	}()
	send := func(template string, data any) error {
		html, err := execute(template, data)
		if err != nil {
			return err
		}
		return out.send(message{Lines: html})
	}
	var batch []logLine
	var due <-chan time.Time
	for {
		select {
		case line := <-lines:
			if batch = append(batch[max(0, len(batch)+1-maxLines):], line); due == nil {
				due = time.After(linesRest)
			}
		case <-due:
			if err := send("lines", batch); err != nil {
				return err
			}
			batch, due = nil, nil
		case err := <-ended:
			if code := api.CodeOf(err); err != nil && code != api.CodeNotFound && code != api.CodeInvalid && code != api.CodeConflict && code != api.CodeDenied {
				return err
			}
			return cmp.Or(send("lines", batch), send("last line", err))
		}
	}
}

// options returns the request for the output. The nodes search it, and so also find the tasks that have ended days ago.
func (f *logFilter) options() api.LogOptions {
	options := api.LogOptions{Follow: true, Tail: tailLines}
	if f.search != "" || f.show == showErrors || !f.after.IsZero() {
		options.Tail = searchLines
	}
	if !f.after.IsZero() {
		options.Since = f.after.Add(-clockSkew) // the browser drops the lines that it has
	}
	if !f.show.access() { // the page words a request in its own way
		options.Grep = patternOf(f.search)
	}
	return options
}

// read calls each for the matching lines of the output.
func (f *logFilter) read(ctx context.Context, client *rpc.Client, each func(logLine)) error {
	split := &lineSplitter{show: f.show, search: searchFor(f.search), each: each, begun: make(map[lineSource]*api.LogChunk)}
	defer split.flush()
	if f.stack != "" && f.show.access() {
		return api.Errorf(api.CodeInvalid, "Requests are logged for each service: choose a service instead of a stack.")
	}
	return resume.Logs(ctx, f.options(), nil, func(ctx context.Context, options api.LogOptions, each func(*api.LogChunk) error) error {
		if f.stack != "" {
			return rpc.Follow(ctx, client, api.CallStackLogs, &api.StackLogsRequest{Stack: f.stack, Options: options}, each)
		}
		return rpc.Follow(ctx, client, api.CallServiceLogs, &api.ServiceLogsRequest{Service: f.name, Options: options, Access: f.show.access()}, each)
	}, split.add)
}

// lineSplitter turns chunks of output into lines.
type lineSplitter struct {
	show   logKind
	search func(string) []textPart
	each   func(logLine)
	begun  map[lineSource]*api.LogChunk // lines without their end
}

type lineSource struct {
	task   api.TaskID
	stderr bool
}

func (s *lineSplitter) add(chunk *api.LogChunk) error {
	from := lineSource{chunk.TaskID, chunk.Stderr}
	for part := range strings.Lines(string(chunk.Data)) {
		line := s.begun[from]
		if line == nil {
			line = &api.LogChunk{Task: chunk.Task, TaskID: chunk.TaskID, Stderr: chunk.Stderr, Node: chunk.Node, At: chunk.At, Notice: chunk.Notice}
			s.begun[from] = line
		}
		line.Data = append(line.Data, part[:min(len(part), maxLine+1-len(line.Data))]...)
		if strings.HasSuffix(part, "\n") {
			s.emit(line)
			delete(s.begun, from)
		}
	}
	return nil
}

func (s *lineSplitter) flush() {
	for _, line := range s.begun {
		s.emit(line)
	}
}

func (s *lineSplitter) emit(line *api.LogChunk) {
	text := strings.TrimRight(string(line.Data), "\r\n")
	source, failed := line.Task, false
	if s.show.access() {
		source = line.Node
		if text, failed = requestLine(text); s.show == showErrors && !failed {
			return
		}
	}
	if len(text) > maxLine {
		text = strings.ToValidUTF8(text[:maxLine], "") + "…"
	}
	text = plain.Visible(plain.Colour.ReplaceAllString(text, ""))
	parts := s.search(text)
	if parts == nil && isNotice(line) {
		parts = []textPart{{Text: text}}
	}
	if parts != nil {
		s.each(logLine{line.At, fmt.Sprint(line.TaskID, " ", line.Stderr), source, crc32.ChecksumIEEE([]byte(source)) % logColours, parts, failed, isNotice(line)})
	}
}

// isNotice reports whether orch has written a line, to say that output is missing. No search hides that.
func isNotice(line *api.LogChunk) bool { return line.Notice || (line.Stderr && line.At.IsZero()) }

// patternOf returns the regular expression that finds a text in any case; "" for a blank text.
func patternOf(search string) string {
	if search = strings.TrimSpace(strings.ToValidUTF8(search, "")); search == "" {
		return ""
	}
	return "(?i)" + regexp.QuoteMeta(search)
}

// searchFor returns a function that splits a text at the occurrences of search, in any case. It returns
// nil for a text without one.
func searchFor(search string) func(text string) []textPart {
	if patternOf(search) == "" {
		return func(text string) []textPart { return []textPart{{Text: text}} }
	}
	pattern := regexp.MustCompile(patternOf(search))
	return func(text string) (parts []textPart) {
		from := 0
		for _, at := range pattern.FindAllStringIndex(text, maxMarks) {
			parts = append(parts, textPart{text[from:at[0]], false}, textPart{text[at[0]:at[1]], true})
			from = at[1]
		}
		if parts == nil {
			return nil
		}
		return append(parts, textPart{Text: text[from:]})
	}
}
