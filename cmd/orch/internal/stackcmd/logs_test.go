package stackcmd

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Two tasks of a stack write at the same time. One writes a line in parts.
func serveLogs(t *testing.T, asked *api.StackLogsRequest) (host string) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	mux := rpc.NewMux()
	rpc.ServeStream(mux, api.CallStackLogs, func(_ context.Context, req *api.StackLogsRequest, send func(*api.LogChunk) error) error {
		*asked = *req
		stamp := ""
		if req.Options.Timestamps {
			stamp = at.Format(time.RFC3339) + " "
		}
		for _, chunk := range []api.LogChunk{
			{Task: "blog_web.1", TaskID: "abc", Data: []byte(stamp + "one, ")},
			{Task: "blog_db.1", TaskID: "def", Data: []byte(stamp + "ready\n")},
			{Task: "blog_web.1", TaskID: "new", Data: []byte(stamp + "again\n")}, // during an update
			{Task: "blog_web.1", TaskID: "abc", Data: []byte(stamp + "two\n")},
		} {
			chunk.Node, chunk.At, chunk.Filtered = "n1", at, true
			if err := send(&chunk); err != nil {
				return err
			}
		}
		return nil
	})
	return "unix://" + clitest.ServeLocal(t, mux)
}

func TestStackLogs(t *testing.T) {
	var asked api.StackLogsRequest
	host := serveLogs(t, &asked)
	for flags, want := range map[string]string{
		"":                         "blog_db.1@n1 | ready\nblog_web.1@n1 | again\nblog_web.1@n1 | one, two\n",
		"--timestamps":             "blog_db.1@n1 | TIME ready\nblog_web.1@n1 | TIME again\nblog_web.1@n1 | TIME one, two\n",
		"--no-log-prefix":          "ready\nagain\none, two\n",
		"--no-trunc":               "blog_db.1.def@n1 | ready\nblog_web.1.new@n1 | again\nblog_web.1.abc@n1 | one, two\n",
		"--no-trunc --no-task-ids": "blog_db.1@n1 | ready\nblog_web.1@n1 | again\nblog_web.1@n1 | one, two\n",
		"--raw":                    "one, ready\nagain\ntwo\n",
	} {
		stdout, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", host, "stack", "logs", "blog", "web", "blog_db"}, strings.Fields(flags)...)...)
		want = strings.ReplaceAll(want, "TIME", "2026-01-02T03:04:05Z")
		if diff := cmp.Diff(want, stdout); diff != "" || status != 0 || stderr != "" {
			t.Errorf("%s: status %d, %s (-want +got):\n%s", flags, status, stderr, diff)
		}
	}
	asked.Options = api.LogOptions{} // of any of the above
	if diff := cmp.Diff(api.StackLogsRequest{Stack: "blog", Services: []string{"web", "blog_db"}}, asked); diff != "" {
		t.Errorf("asked (-want +got):\n%s", diff)
	}
}

// Each task has a colour on a terminal, unless the user wants none.
func TestColoursOfTasks(t *testing.T) {
	var asked api.StackLogsRequest
	host := serveLogs(t, &asked)
	const web, db = "blog_web.1@n1 | ", "blog_db.1@n1 | "
	plain := db + "ready\n" + web + "again\n" + web + "one, two\n"
	tinted := "\x1b[36m" + db + "\x1b[0mready\n\x1b[33m" + web + "\x1b[0magain\n\x1b[33m" + web + "\x1b[0mone, two\n"
	for _, tt := range []struct{ flag, noColour, want string }{
		{"--no-color=false", "", tinted}, {"--no-color", "", plain}, {"--no-color=false", "1", plain},
	} {
		t.Setenv("NO_COLOR", tt.noColour)
		shown, tty := clitest.OpenTerminal(t)
		if status := orch.RunOn(t.Context(), []string{"--host", host, "stack", "logs", "blog", tt.flag}, tty, tty); status != 0 {
			t.Errorf("status %d", status)
		}
		tty.Close()
		text, _ := io.ReadAll(shown) // fails at the end, because the terminal is closed
		if diff := cmp.Diff(tt.want, strings.ReplaceAll(string(text), "\r\n", "\n")); diff != "" {
			t.Errorf("%s, NO_COLOR=%s (-want +got):\n%s", tt.flag, tt.noColour, diff)
		}
	}
}

func TestLogFlags(t *testing.T) {
	var asked api.StackLogsRequest
	host := serveLogs(t, &asked)
	for _, tt := range []struct {
		flags string
		fails string // a part of the message
		want  api.LogOptions
	}{
		{flags: "--tail all"},
		{flags: "-n 0 --since 0s"},
		{flags: "--tail 5 --details -f", want: api.LogOptions{Tail: 5, Details: true, Follow: true}},
		{flags: "--since 2026-01-02T03:04:05Z --until 1767323046", want: api.LogOptions{
			Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Until: time.Date(2026, 1, 2, 3, 4, 6, 0, time.UTC)}},
		{flags: "--grep a|b", want: api.LogOptions{Grep: "a|b"}},
		{flags: "--grep (a", fails: "missing closing )"},
		{flags: "--tail -1", fails: "a number of lines, or all"},
		{flags: "--tail many", fails: "a number of lines, or all"},
		{flags: "--since -1m", fails: "negative"},
		{flags: "--since yesterday", fails: `--since "yesterday": give a duration`},
		{flags: "--follow --until 1m", fails: "--follow and --until exclude each other"},
	} {
		_, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", host, "stack", "logs", "blog"}, strings.Fields(tt.flags)...)...)
		if tt.fails != "" {
			if status == 0 || !strings.Contains(stderr, tt.fails) {
				t.Errorf("%s: status %d, %s", tt.flags, status, stderr)
			}
			continue
		}
		tt.want.Batches = true
		if diff := cmp.Diff(tt.want, asked.Options, cmp.Comparer(time.Time.Equal)); status != 0 || diff != "" {
			t.Errorf("%s: status %d, %s (-want +got):\n%s", tt.flags, status, stderr, diff)
		}
	}
}
