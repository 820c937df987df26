package top

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
)

// A large cluster with hostile text fits every terminal. On 80 by 24 each part has lines.
func TestTopFits(t *testing.T) {
	c := clitest.Cluster()
	for i := range 50 {
		name := fmt.Sprint(clitest.Said, strings.Repeat("-long", i))
		c.Nodes = append(c.Nodes, api.NodeEntry{Node: api.Node{Hostname: name}})
		c.Events = append(c.Events, api.ClusterEvent{Name: name, Why: clitest.Said})
		c.Usage.Nodes = append(c.Usage.Nodes, api.NodeUsage{Name: name, Error: clitest.Said})
		c.Usage.Services = append(c.Usage.Services, api.ServiceUsage{Name: name, Tasks: 2, Unmeasured: 1})
		c.Usage.Tasks = append(c.Usage.Tasks, api.TaskUsage{Name: name, Node: name})
	}
	for _, tasks := range []bool{false, true} {
		view := topView{order: "cpu", tasks: tasks}
		for _, height := range []int{0, 1, 7, 11, 23, 200} {
			for _, width := range []int{1, 40, 80, 200} {
				lines := view.lines(c, height, width)
				if len(lines) > height {
					t.Errorf("%d lines in a height of %d", len(lines), height)
				}
				for _, l := range lines {
					if utf8.RuneCountInString(l.text) > width || strings.ContainsAny(l.text, "\n\t") || strings.ContainsFunc(l.text, plain.Steers) {
						t.Errorf("in a width of %d: %q", width, l.text)
					}
				}
			}
		}
		if text := fmt.Sprint(view.lines(c, 23, 80)); !regexp.MustCompile(`BROKEN.*more problems.*CHANGED.*NODE \(. of 52\).*DISK.*\(. of 52\).*CONNS.*340 MiB`).MatchString(text) {
			t.Errorf("on 80 by 24: %s", text)
		}
	}
}

func TestTopShowsVersions(t *testing.T) {
	good := api.Usage{Requests: 90, Median: 4 * time.Millisecond, P99: 120 * time.Millisecond}
	bad := api.Usage{Requests: 10, Errors: 1, Median: 3 * time.Second, P99: 12 * time.Second}
	rows := withVersions([]topRow{{Name: "db", replicas: "1/1"}, {
		Name: "web", replicas: "2/2", Usage: api.Usage{Requests: 100, Errors: 0.1, Median: good.Median, P99: bad.P99},
		Versions: []api.VersionUsage{{Image: "example.com/web:1", Usage: good, Tasks: 2}, {Image: "web:2@sha256:00", Current: true, Usage: bad, Tasks: 1}},
	}})
	var got []string
	for _, line := range topTable(serviceColumns, rows, len(rows), 200) {
		got = append(got, strings.Join(strings.Fields(line.text), " "))
	}
	want := []string{
		"SERVICE TASKS CORES MEMORY CONNS NEW/S REQ/S HANDSHAKE 5XX MEDIAN P99",
		"db 1/1 0.00 0 B 0 0",
		"web 2/2 0.00 0 B 0 0 100 10% 4.0 ms 12 s",
		"old web:1 2 0.00 0 B 0 0 90 0% 4.0 ms 120 ms",
		"new web:2 1 0.00 0 B 0 0 10 100% 3.0 s 12 s",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
