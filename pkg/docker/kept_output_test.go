package docker

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// outputs holds what Logs wrote to stdout and stderr.
func outputs(t *testing.T, e *Engine, id api.TaskID, o api.LogOptions) [2]string {
	t.Helper()
	var out, errOut bytes.Buffer
	if err := e.Logs(t.Context(), id, o, &out, &errOut); err != nil {
		t.Errorf("%+v: %v", o, err)
	}
	return [2]string{out.String(), errOut.String()}
}

// inOrder reports whether the times in a task's log only rise. The engine stamps stdout and stderr side by side, so
// they may not. It then cuts the log at the first line past a time, while kept output is chosen line by line.
func inOrder(t *testing.T, e *Engine, id api.TaskID) bool {
	t.Helper()
	var both bytes.Buffer
	if err := e.Logs(t.Context(), id, api.LogOptions{Timestamps: true}, &both, &both); err != nil {
		t.Fatal(err)
	}
	return slices.IsSorted(slices.Collect(strings.Lines(both.String())))
}

// A task's output reads the same after its container was removed, also after a restart of
// the daemon.
func TestOutputOutlivesTheContainer(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "output")
	e := newEngine(t, func(c *Config) { c.OutputDir = dir })
	terminal := newTask("say", "2")
	terminal.Spec.Container = &api.ContainerOptions{TTY: true}
	long := []string{"append", "/long", strings.Repeat("long", 10000)}
	longTerminal := newTask(long...)
	longTerminal.Spec.Container = terminal.Spec.Container
	for name, task := range map[string]*api.Task{
		"lines": newTask("say", "3"), "a long line": newTask(long...), "a terminal": terminal, "a long line on a terminal": longTerminal,
	} {
		t.Run(name, func(t *testing.T) {
			startTask(t, e, task)
			waitState(t, e, task.ID, "exited", exited)
			stamped := outputs(t, e, task.ID, api.LogOptions{Timestamps: true})[0]
			lines := strings.Split(strings.TrimSpace(stamped), "\n")
			stamp, _, _ := strings.Cut(lines[len(lines)-1], " ")
			last, err := time.Parse(time.RFC3339Nano, stamp)
			if err != nil {
				t.Fatal(err)
			}
			options := []api.LogOptions{{}, {Tail: 2}, {Timestamps: true}, {Since: last.Add(time.Minute)}, {Until: last.Add(-time.Minute)}, {Follow: true}}
			if inOrder(t, e, task.ID) {
				options = append(options, api.LogOptions{Since: last}, api.LogOptions{Until: last})
			}
			var before, after [][2]string
			for _, o := range options {
				before = append(before, outputs(t, e, task.ID, o))
			}
			if err := e.RemoveTask(t.Context(), task.ID); err != nil {
				t.Fatal(err)
			}
			restarted, err := New(e.cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer restarted.Close()
			for _, o := range options {
				after = append(after, outputs(t, restarted, task.ID, o))
			}
			if diff := cmp.Diff(before, after); diff != "" || before[0][0] == "" {
				t.Errorf("with and without its container (-with +without):\n%s", diff)
			}
			if info, err := os.Stat(filepath.Join(dir, string(task.ID))); err != nil || info.Mode() != 0o600 {
				t.Errorf("the file: %v, %v", info, err)
			}
		})
	}
	if err := e.Purge(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("after a purge: %v", err)
	}
}

// A log that is longer than the last output outlives its container too, in all formats of the engine's files.
func TestWholeLogOutlivesTheContainer(t *testing.T) {
	e := newEngine(t, func(c *Config) { c.OutputDir = t.TempDir() })
	rotation := map[string]string{"max-size": "40k", "max-file": "20", "compress": "true"}
	for _, log := range []*api.LogConfig{nil, {Driver: "json-file", Options: rotation}, {Driver: "local", Options: rotation}} {
		const lines = 2500 // of each stream
		task := newTask("say", fmt.Sprint(lines))
		task.Spec.Log = log
		startTask(t, e, task)
		waitState(t, e, task.ID, "exited", exited)
		options := []api.LogOptions{{Timestamps: true}, {}, {Tail: 2}, {Tail: keptLines + 500}, {Tail: 3 * lines}, {Follow: true}}
		read := func() (all [][2]string) {
			for _, o := range options {
				all = append(all, outputs(t, e, task.ID, o))
			}
			return all
		}
		before := read()
		if err := e.RemoveTask(t.Context(), task.ID); err != nil {
			t.Fatal(err)
		}
		stdout := slices.Collect(strings.Lines(before[0][0]))
		if diff := cmp.Diff(before, read()); diff != "" || len(stdout) != lines {
			t.Fatalf("%+v: %d lines; with and without its container (-with +without):\n%s", log, len(stdout), diff)
		}

		// The engine is no measure here: it takes the times of both streams to be in order.
		timeOf := func(line string) time.Time { return parseTime(strings.Fields(line)[0]) }
		got := outputs(t, e, task.ID, api.LogOptions{Timestamps: true, Since: timeOf(stdout[100]), Until: timeOf(stdout[199])})
		want := slices.DeleteFunc(slices.Clone(stdout), func(line string) bool {
			return timeOf(line).Before(timeOf(stdout[100])) || timeOf(line).After(timeOf(stdout[199]))
		})
		if diff := cmp.Diff(strings.Join(want, ""), got[0]); diff != "" {
			t.Errorf("%+v: since and until (-want +got):\n%s", log, diff)
		}
	}
	if err := e.Purge(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(e.cfg.wholeLogsDir(e.DataDir())); !os.IsNotExist(err) {
		t.Errorf("after a purge: %v", err)
	}
}

// The log of a task that has printed nothing is empty, and not missing.
func TestSilentTaskHasAnEmptyLog(t *testing.T) {
	e := newEngine(t, func(c *Config) { c.OutputDir = t.TempDir() })
	task := newTask("exit", "1")
	startTask(t, e, task)
	waitState(t, e, task.ID, "exited", exited)
	if err := e.RemoveTask(t.Context(), task.ID); err != nil {
		t.Fatal(err)
	}
	if got := outputs(t, e, task.ID, api.LogOptions{}); got != [2]string{} {
		t.Errorf("the log has %q", got)
	}
	if logs := e.index().Logs; len(logs) != 1 || !logs[0].Empty {
		t.Errorf("the index does not spare managers the call: %+v", logs)
	}
}

// A task is removed even if its output cannot be read or saved.
func TestRemovalWithoutOutput(t *testing.T) {
	taken := filepath.Join(t.TempDir(), "taken")
	if err := os.WriteFile(taken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	unread := newTask("say", "1")
	unread.Spec.Log = &api.LogConfig{Driver: "none"}
	for _, tt := range []struct {
		task *api.Task
		dir  string
	}{{newTask("say", "1"), taken}, {unread, t.TempDir()}} {
		e := newEngine(t, func(c *Config) { c.OutputDir = tt.dir })
		startTask(t, e, tt.task)
		waitState(t, e, tt.task.ID, "exited", exited)
		if err := e.RemoveTask(t.Context(), tt.task.ID); err != nil {
			t.Error(err)
		}
		if err := e.Logs(t.Context(), tt.task.ID, api.LogOptions{}, nil, nil); err == nil {
			t.Errorf("in %s something is kept", tt.dir)
		}
	}
}

// The end of a long output is kept, in whole lines.
func TestKeptOutputIsBounded(t *testing.T) {
	var o ending
	for i := range 3 * keptBytes / 100 {
		o.note("stdout", fmt.Appendf(nil, "2026-01-01T00:00:00Z %0100d\n", i))
	}
	text := string(o.end())
	first, _, _ := strings.Cut(text, "\n")
	last := fmt.Sprintf("2026-01-01T00:00:00Z stdout F %0100d\n", 3*keptBytes/100-1)
	if len(text) > keptBytes || len(text) < keptBytes-len(last) || len(first)+1 != len(last) || !strings.HasSuffix(text, last) {
		t.Errorf("%d bytes, from %q on", len(text), first)
	}
}

// A damaged file still gives its intact lines, and a task ID with a path never reads
// another file.
func TestDamagedOutput(t *testing.T) {
	dir := t.TempDir()
	cfg := Config{OutputDir: filepath.Join(dir, "output")}
	if err := os.Mkdir(cfg.OutputDir, 0o700); err != nil {
		t.Fatal(err)
	}
	const whole = "2026-01-01T00:00:00Z stdout F one\n"
	for _, path := range []string{"output/task", "secret"} {
		if err := os.WriteFile(filepath.Join(dir, path), []byte("\x00\x00 F\n\n2026-01-01T00:00:00Z\n"+whole+"2026-01-01T00:00:00Z std"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	if err := copyKept(&cfg, "task", &out, nil); err != nil || out.String() != "one\n" {
		t.Errorf("%q, %v", out.String(), err)
	}
	if err := copyKept(&cfg, "../secret", &out, nil); err == nil || out.String() != "one\n" {
		t.Errorf("%q, %v", out.String(), err)
	}
}

func copyKept(cfg *Config, id api.TaskID, stdout, stderr io.Writer) error {
	lines, err := cfg.lastOutput(id, api.LogOptions{})
	if err != nil {
		return err
	}
	return copyLastOutput(lines, api.LogOptions{}, stdout, stderr)
}
