package logfilter

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/accesslog"
)

// output is a task's log, and then chunks that come while a client follows it. Those on standard error begin with "!".
func output(past []string, later ...string) Source {
	return func(_ context.Context, options api.LogOptions, send func(*api.LogChunk) error) error {
		chunks := past
		if options.Tail > 0 {
			chunks = chunks[max(0, len(chunks)-options.Tail):]
		}
		if options.Follow {
			chunks = slices.Concat(chunks, later)
		}
		var buffer []byte // an engine reuses it too
		for _, text := range chunks {
			text, stderr := strings.CutPrefix(text, "!")
			if options.Timestamps {
				text = "TIME " + text
			}
			buffer = append(buffer[:0], text...)
			if err := send(&api.LogChunk{Stderr: stderr, At: time.Unix(1, 0), Data: buffer}); err != nil {
				return err
			}
		}
		return nil
	}
}

func read(t *testing.T, all Source, options api.LogOptions) (lines []string) {
	t.Helper()
	err := Filter{Requests: accesslog.Matcher}.Read(t.Context(), all, options, func(chunk *api.LogChunk) error {
		lines = append(lines, string(chunk.Data))
		if chunk.Notice != strings.Contains(string(chunk.Data), api.LogCut) {
			t.Errorf("%q: Notice is %v", chunk.Data, chunk.Notice)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

const cut = api.LogCut + ": why\n"

func TestGrep(t *testing.T) {
	all := output([]string{"!" + cut, "error 1\n", "fine\n", "a long er", "!error 2\r\n", "ror 3\n", "\x1b[31merror\x1b[0m 4\n", "fine\n"}, "fine\n", "error 5")
	const coloured = "\x1b[31merror\x1b[0m 4\n"
	for name, tt := range map[string]struct {
		options api.LogOptions
		want    []string
	}{
		"all":                   {api.LogOptions{Grep: `error \d$`}, []string{cut, "error 1\n", "error 2\r\n", "a long error 3\n", coloured}},
		"none":                  {api.LogOptions{Grep: "panic"}, []string{cut}},
		"the time is no text":   {api.LogOptions{Grep: "^a long error|TIME", Timestamps: true}, []string{"TIME " + cut, "TIME a long error 3\n"}},
		"the last two":          {api.LogOptions{Grep: "error", Tail: 2}, []string{"a long error 3\n", coloured}},
		"more than there are":   {api.LogOptions{Grep: "1", Tail: 2}, []string{cut, "error 1\n"}},
		"the last and new ones": {api.LogOptions{Grep: "(?i)ERROR", Tail: 1, Follow: true}, []string{coloured, "error 5"}},
	} {
		if diff := cmp.Diff(tt.want, read(t, all, tt.options)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAccessLogs(t *testing.T) {
	line := func(service, agent string) string {
		return fmt.Sprintf(`{"service":%q,"method":"GET","path":"/%s","status":200,"userAgent":%q}`+"\n", service, service, agent)
	}
	all := output([]string{
		line("web", "a"), line("web", "b"), line("web2", "x"), line("api", `"service":"web"`), line("web", "c"), "!" + line("web", "x"), line("api", "x"),
	}, line("api", "x"), line("web", "d"), `{"service":"web","path":"/without its end`)
	for name, tt := range map[string]struct {
		options api.LogOptions
		want    []string
	}{
		"all":                       {api.LogOptions{}, []string{line("web", "a"), line("web", "b"), line("web", "c")}},
		"the last two":              {api.LogOptions{Tail: 2}, []string{line("web", "b"), line("web", "c")}},
		"more than there are":       {api.LogOptions{Tail: 9}, []string{line("web", "a"), line("web", "b"), line("web", "c")}},
		"the last one and new ones": {api.LogOptions{Tail: 1, Follow: true}, []string{line("web", "c"), line("web", "d")}},
		"a pattern as users see it": {api.LogOptions{Grep: `GET /web .* 200 .*"[bx]"`}, []string{line("web", "b")}},
		"keys are no text":          {api.LogOptions{Grep: "user"}, nil},
	} {
		tt.options.Access = "web"
		if diff := cmp.Diff(tt.want, read(t, all, tt.options)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	if got := read(t, output([]string{"!" + cut}), api.LogOptions{Access: "web"}); !slices.Equal(got, []string{cut}) {
		t.Errorf("a log that was cut: %q", got)
	}
}

// Lines that are logged while the last ones are counted do not add to them.
func TestTailOfBusyTask(t *testing.T) {
	var past []string
	busy := func(ctx context.Context, options api.LogOptions, send func(*api.LogChunk) error) error {
		past = append(past, "line\n")
		return output(past)(ctx, options, send)
	}
	if lines := read(t, busy, api.LogOptions{Grep: "line", Tail: 1}); len(lines) != 1 {
		t.Errorf("%q, want one line", lines)
	}
}
