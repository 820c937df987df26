package docker

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/logfiles"
)

const mb = 1 << 20

func newPruning(t *testing.T) pruning {
	return pruning{index: &keptIndex{}, lastDir: t.TempDir(), wholeDir: t.TempDir(), free: 1 << 40, view: &api.Snapshot{}, now: time.Now()}
}

// keep adds the output of a task of the stack shop, with the sizes of its two forms.
func (p pruning) keep(t *testing.T, id api.TaskID, service string, age time.Duration, last, whole int) {
	t.Helper()
	err := os.WriteFile(filepath.Join(p.lastDir, string(id)), make([]byte, last), 0o600)
	if dir := filepath.Join(p.wholeDir, string(id)); whole > 0 {
		content := make([]byte, whole)
		_, _ = rand.Read(content) // a file system may compress
		err = errors.Join(err, os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "0a-json.log"), content, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	p.index.add(&keptLog{KeptLog: api.KeptLog{Task: id, Stack: "shop", Service: service, Started: p.now.Add(-age - time.Hour), Ended: p.now.Add(-age)}})
}

func namesIn(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// Output stays for seven days, or while the task has a record. The node remembers what it has removed, also after a
// restart. It adopts the files of 0.6.0, and keeps nothing that no query can name.
func TestKeptOutputExpires(t *testing.T) {
	p := newPruning(t)
	p.keep(t, "recent", "shop_web", keptTime-time.Minute, 1, 1)
	p.keep(t, "old", "shop_web", keptTime+time.Minute, 1, 1)
	p.keep(t, "monthly", "shop_job", 3*keptTime, 1, 1)
	p.keep(t, "run", "shop_web_run_1", 0, 1, 1)
	p.index.Logs[0].Stack = ""
	for _, name := range []string{"before", "unknown"} {
		if err := os.WriteFile(filepath.Join(p.lastDir, name), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p.view.Tasks = map[api.TaskID]*api.Task{"monthly": {}, "before": {Stack: "shop", ServiceName: "shop_db"}}
	p.run()
	want := [][]string{{indexFile, "before", "monthly", "recent"}, {"monthly", "recent"}}
	if diff := cmp.Diff(want, [][]string{namesIn(p.lastDir), namesIn(p.wholeDir)}); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
	restarted := &Engine{cfg: Config{OutputDir: p.lastDir}}
	for _, tt := range []struct {
		req  api.KeptLogsRequest
		want string
	}{
		{api.KeptLogsRequest{Stack: "shop"}, "before recent monthly, gone: shop_web"},
		{api.KeptLogsRequest{Stack: "shop", Services: []string{"shop_web"}, Since: p.now.Add(-keptTime)}, "recent, gone:"},
		{api.KeptLogsRequest{Stack: "shop", Services: []string{"shop_web", "shop_job"}, Until: p.now.Add(-2 * keptTime)}, "monthly, gone:"},
		{api.KeptLogsRequest{Stack: "other", Services: []string{"shop_web"}}, ", gone:"},
		{api.KeptLogsRequest{}, ", gone:"},
	} {
		res, got := restarted.KeptLogs(&tt.req), ""
		for _, log := range res.Logs {
			got += " " + string(log.Task)
		}
		got += ", gone:"
		for _, log := range res.Gone {
			got += " " + log.Service
		}
		if strings.TrimSpace(got) != tt.want {
			t.Errorf("%+v: %q, want %q", tt.req, got, tt.want)
		}
	}
}

// The last output of all tasks is limited. A task without it stays while it has a whole log.
func TestKeptOutputIsPruned(t *testing.T) {
	p := newPruning(t)
	for i, id := range []api.TaskID{"1", "2", "3", "4", "5"} {
		p.keep(t, id, "shop_web", time.Duration(i)*time.Minute, keptTotal/4, 0)
	}
	p.keep(t, "whole", "shop_web", time.Hour, 1, 1)
	p.run()
	if diff := cmp.Diff([]string{indexFile, "1", "2", "3", "4", "whole"}, namesIn(p.lastDir)); diff != "" || len(p.index.Gone) != 1 {
		t.Errorf("gone: %v (-want +got):\n%s", p.index.Gone, diff)
	}
	var notice bytes.Buffer
	if err := copyKept(&Config{OutputDir: p.lastDir}, "whole", nil, &notice); err != nil || !strings.Contains(notice.String(), "was cut") {
		t.Errorf("the emptied file says %q, %v", notice.String(), err)
	}
}

// Whole logs take a part of the disk's free space. The largest service loses its oldest output.
func TestWholeLogsArePruned(t *testing.T) {
	p := newPruning(t)
	p.keep(t, "newest", "shop_web", 0, 1, 4*mb)
	p.keep(t, "second", "shop_web", time.Minute, 1, 4*mb)
	p.keep(t, "third", "shop_web", time.Hour, 1, 4*mb)
	p.keep(t, "quiet", "shop_db", 2*time.Hour, 1, mb)
	for _, step := range []struct {
		free int64
		want []int64 // rounded to MB
	}{{1 << 40, []int64{4, 4, 4, 1}}, {57 * mb, []int64{4, 2, 0, 1}}, {0, []int64{0, 0, 0, 0}}} {
		p.free = step.free
		p.run()
		var got []int64
		for _, l := range p.index.Logs {
			got = append(got, (logfiles.Size(filepath.Join(p.wholeDir, string(l.Task)))+mb/2)/mb)
		}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Errorf("with %d MB free (-want +got):\n%s", step.free/mb, diff)
		}
	}
}

// A crash loop takes nothing from larger and older logs, not even from those of its own service.
func TestCrashLoopDisplacesItsOwnLogs(t *testing.T) {
	var logs []*keptLog // the newest first
	add := func(count int, service string, ran time.Duration, exitCode int) {
		for range count {
			logs = append(logs, &keptLog{KeptLog: api.KeptLog{Service: service}, Run: runKindOf(ran, exitCode)})
		}
	}
	add(500, "web", time.Second, 1)
	add(3, "web", time.Hour, 1)
	add(60, "job", time.Second, 0)
	add(2, "job", time.Second, 1)
	got := make(map[string]int64)
	room := allot(logs, 100, func(*keptLog) int64 { return 1 })
	for _, l := range logs {
		got[l.Service+" "+string(l.Run)] += room[l]
	}
	if diff := cmp.Diff(map[string]int64{"web crashed": 35, "web ": 3, "job brief": 60, "job crashed": 2}, got); diff != "" || room[logs[34]] != 1 {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestCrashLoopIsBounded(t *testing.T) {
	p := newPruning(t)
	p.wholeDir = "" // the limits of whole logs are in bytes
	p.keepRuns(t, keptGroupTasks+5, time.Second)
	for _, log := range p.index.Logs {
		log.Run = crashed
	}
	p.keep(t, "last-night", "shop_job", 12*time.Hour, 1, 0)
	p.run()
	if files := len(namesIn(p.lastDir)); files != keptGroupTasks+2 || !p.index.has("0") || !p.index.has("last-night") {
		t.Errorf("%d files; the newest: %v, last night's: %v", files, p.index.has("0"), p.index.has("last-night"))
	}
}

// The node lists a removed container's output under its stack and service. The log says what rotation has removed,
// with and without the container.
func TestKeptLogsOfARotatedLog(t *testing.T) {
	e := newEngine(t, func(c *Config) { c.OutputDir = t.TempDir() })
	task := newTask("say", "20000")
	task.Stack, task.Spec.Log = "shop", &api.LogConfig{Driver: "json-file", Options: map[string]string{"max-size": "20k", "max-file": "2"}}
	startTask(t, e, task)
	waitState(t, e, task.ID, "exited", exited)
	if _, err := e.engineDir(t.Context()); err != nil {
		t.Fatal(err)
	}
	saysSo := func(when string) {
		for options, want := range map[api.LogOptions]bool{{}: true, {Tail: 2}: false, {Since: time.Now()}: false} {
			if got := outputs(t, e, task.ID, options)[1]; strings.HasPrefix(got, api.LogCut) != want {
				t.Errorf("%s, %+v: standard error begins with %.80q", when, options, got)
			}
		}
	}
	saysSo("with the container")
	if err := e.RemoveTask(t.Context(), task.ID); err != nil {
		t.Fatal(err)
	}
	saysSo("without it")
	kept := e.KeptLogs(&api.KeptLogsRequest{Stack: "shop", Services: []string{task.ServiceName}, Since: time.Now().Add(-time.Hour), Until: time.Now()})
	if len(kept.Logs) != 1 || kept.Logs[0].Task != task.ID || kept.Logs[0].Slot != task.Slot {
		t.Errorf("%+v", kept)
	}
}

// keepRuns adds the small output of many runs of a job. The files are links to one, which is faster.
func (p pruning) keepRuns(t *testing.T, runs int, interval time.Duration) {
	p.keep(t, "0", "shop_job", 0, 1, 0)
	for i := 1; i < runs; i++ {
		log := *p.index.Logs[0]
		log.Task, log.Ended = api.TaskID(fmt.Sprint(i)), p.now.Add(-time.Duration(i)*interval)
		p.index.Logs = append(p.index.Logs, &log)
		if err := os.Link(filepath.Join(p.lastDir, "0"), filepath.Join(p.lastDir, string(log.Task))); err != nil {
			t.Fatal(err)
		}
	}
}

func TestJobOfEveryMinuteKeepsItsWeek(t *testing.T) {
	const runs = api.KeptLogDays * 24 * 60
	p := newPruning(t)
	p.wholeDir = "" // the limits of whole logs are in bytes
	p.keepRuns(t, runs, time.Minute)
	if p.run(); len(p.index.Logs) != runs {
		t.Errorf("%d of %d runs are left", len(p.index.Logs), runs)
	}
}

// Beside many logs, a removal only appends to the index. A restart finds that entry, also behind a line that was cut.
// A large log is pruned at once.
func TestRemovalBesideManyLogs(t *testing.T) {
	p := newPruning(t)
	p.keepRuns(t, 1000, time.Minute)
	p.index.save(p.lastDir)
	e := &Engine{cfg: Config{OutputDir: p.lastDir}, kept: p.index}
	remove := func(id api.TaskID, size int64) {
		if err := os.WriteFile(filepath.Join(p.lastDir, string(id)), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		p.index.record(p.lastDir, &keptLog{KeptLog: api.KeptLog{Task: id, Stack: "shop", Ended: p.now}}, size)
		e.pruneAfterRemoval()
	}
	remove("cut", 1)
	path := filepath.Join(p.lastDir, indexFile)
	info, err := os.Stat(path)
	if err != nil || os.Truncate(path, info.Size()-5) != nil {
		t.Fatal(err)
	}
	remove("small", 1)
	if restarted := readIndex(p.lastDir); !p.index.changed || len(restarted.Logs) != 1001 || !restarted.has("small") {
		t.Errorf("saved: %t; a restart finds %d logs", !p.index.changed, len(restarted.Logs))
	}
	if remove("large", mb); p.index.changed || len(readIndex(p.lastDir).Logs) != 1003 {
		t.Error("a large log has caused no pass")
	}
}
