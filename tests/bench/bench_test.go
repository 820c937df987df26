package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/need"
)

func TestMain(m *testing.M) {
	runPart()
	os.Exit(m.Run())
}

// Every path works as its row in the table says, and closing the fabrics leaves nothing
// behind.
func TestPaths(t *testing.T) {
	need.Root(t)
	lacks := checkMachine()
	need.Installed(t, fmt.Sprintf("the programs of `make deps` (%v)", lacks), lacks == nil)
	fabrics := &fabricSet{byNetwork: map[string]*fabric{}}
	closed := false
	closeAll := func() {
		if !closed {
			closed = true
			if err := fabrics.close(); err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(closeAll)
	brief := options{seconds: 1, connections: 1, streamBytes: 1 << 20}
	for _, table := range allTables(2 * crowdServices) {
		for _, p := range table.paths {
			if !t.Run(p.name, func(t *testing.T) {
				if err := fabrics.prepare(t.Context(), p); err != nil {
					t.Fatal(err)
				}
				for _, m := range table.measures {
					if m.name != download.name && m.name != datagrams.name {
						continue // these two use the further published ports
					}
					if _, err := m.load(t.Context(), fabrics.byNetwork[p.network.name], p, brief); err != nil {
						t.Errorf("%s: %v", m.name, err)
					}
				}
			}) {
				return
			}
		}
	}
	closeAll()
	own := fmt.Sprintf("%s%d-*", netnsPrefix, os.Getpid())
	for _, dir := range []string{netnsDir, os.TempDir()} {
		if left, _ := filepath.Glob(filepath.Join(dir, own)); len(left) > 0 {
			t.Errorf("left behind: %v", left)
		}
	}
}

// A short run of the part "thread" has the README's ratio, and those of streams and downloads.
func TestOneThread(t *testing.T) {
	need.Root(t)
	lacks := checkMachine()
	need.Installed(t, fmt.Sprintf("the programs of `make deps` (%v)", lacks), lacks == nil)
	var got strings.Builder
	if err := measureOneThread(t.Context(), &figures.Report{Writer: &got}, options{shortRounds: 2, only: regexp.MustCompile("")}); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		`connection: \d+\.\d\d times `,
		`\| upload to a published port +\| Swarm's mesh +\| \d+\.\d\d `,
		`\| stream between tasks +\| the kernel's VXLAN +\| \d+\.\d\d `,
		`\| cards without it, as in clouds +\| \d+\.\d\d +\| \d+\.\d\d `,
	} {
		if !regexp.MustCompile(`(?m)^` + line).MatchString(got.String()) {
			t.Errorf("no line matches %s:\n%s", line, &got)
		}
	}
}

func TestSelectPaths(t *testing.T) {
	for _, tt := range []struct {
		only string
		want []string
	}{
		{"^HAProxy, TCP mode$", []string{"plain routing, through n1 both ways", "HAProxy, TCP mode"}},
		{"direct return|^orch overlay$", []string{plainPath, directPath, plainPath, directPath, "plain routing", "orch overlay"}},
		{"no such path", nil},
	} {
		var got []string
		for _, table := range selectPaths(allTables(1), regexp.MustCompile(tt.only)) {
			for _, p := range table.paths {
				got = append(got, p.name)
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("only %q (-want +got):\n%s", tt.only, diff)
		}
	}
}

func TestParseWrk(t *testing.T) {
	const report = "Running 1s test @ http://192.0.2.1:8080/\n  1 threads and 32 connections\n  34178 requests in 1.04s, 5.90MB read\n"
	for _, tt := range []struct {
		name, out string
		want      float64
		err       string
	}{
		{"good", report + "Requests/sec:  32863.13\n", 34178, ""},
		{"errors", report + "  Socket errors: connect 0, read 3, write 0, timeout 0\n", 0, "Socket errors: connect 0, read 3"},
		{"wrong status", report + "  Non-2xx or 3xx responses: 12\n", 0, "Non-2xx or 3xx responses: 12"},
		{"nothing", "  0 requests in 1.00s, 0.00B read\n", 0, "no request was answered"},
		{"other", "unable to connect\n", 0, "no number of requests"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := parseWrk(tt.out)
			if got != tt.want || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
				t.Errorf("got %v, %v; want %v, %q", got, err, tt.want, tt.err)
			}
		})
	}
}

func TestReport(t *testing.T) {
	tables := []table{{
		title:    "client -> workload",
		paths:    []path{{name: "plain", sees: "client"}, {name: "a longer name", sees: "n1"}},
		measures: []measure{keepAlive},
	}}
	r := newResult(figures.Machine{Kernel: "6.18.0", CPUs: 2, Load: "0.10 0.20 0.30"}, options{rounds: 3, seconds: 1, connections: 32, streamBytes: 2e9}, tables)
	for i, s := range []sample{
		{Cost: 40}, {Cost: 60, Others: 0.2},
		{Cost: 30}, {Cost: 50, Others: 0.3},
		{Cost: 20, Others: 0.9}, {Cost: 70, Others: 0.1}, // left out, because no round is calm
	} {
		r.add(0, i%2, 0, s)
	}
	r.finish()
	var got strings.Builder
	r.publish(&figures.Report{Writer: &got, Machine: r.Machine}, "2.6", false)
	want := `
| client -> workload | source address | keep-alive, us/request |
|--------------------|----------------|------------------------|
| plain              | client         | 35                     |
| a longer name      | n1             | 60*                    |

*Median of 3 interleaved rounds, 32 connections, streams of 2.0 GB; HAProxy 2.6; Linux 6.18, 2 CPUs.*

other programs used over 5 % of the CPU time in every round of the figures with *: run again while nothing else runs
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A complete run has a figure for every cell of the users' tables, except for streams and UDP through HAProxy.
func TestFiguresForUsers(t *testing.T) {
	tables := allTables(1)
	r := newResult(figures.Machine{}, options{}, tables)
	for ti, table := range tables {
		for pi, p := range table.paths {
			cost := 100.0
			if strings.HasPrefix(p.name, "orch") {
				cost = 50
			}
			for mi := range table.measures {
				r.add(ti, pi, mi, sample{Cost: cost})
			}
		}
	}
	r.finish()
	var got strings.Builder
	r.publish(&figures.Report{Writer: &got}, "2.6", true)
	if strings.Count(got.String(), "| - ") != 3 || !strings.Contains(got.String(), "| **orch**, XDP                  | 50 ") {
		t.Error(got.String())
	}
	var others []string
	for _, table := range r.otherPaths() {
		for _, row := range table[1:] {
			others = append(others, row[0])
		}
	}
	want := []string{
		"plain routing, straight to n2", "plain routing, replies straight from n2", "iptables DNAT + masquerade",
		"iptables DNAT + masquerade, kernel VXLAN", "HAProxy, TCP mode, kernel VXLAN", "orch ingress, full cluster",
		"least eBPF overlay, no state", "orch overlay, full cluster",
	}
	if diff := cmp.Diff(want, others); diff != "" {
		t.Errorf("the paths for maintainers (-want +got):\n%s", diff)
	}
}

func TestTargets(t *testing.T) {
	tables := []table{{
		title:    "client -> workload",
		paths:    []path{{name: vxlanPath}, {name: overlayPath}, {name: leastPath}},
		measures: []measure{stream},
	}}
	r := newResult(figures.Machine{}, options{}, tables)
	for _, costs := range [][2]float64{{200, 150}, {400, 200}, {100, 40}} { // 0.75, 0.5, 0.4
		r.add(0, 0, 0, sample{Cost: costs[0], MeanPacket: 45_000})
		r.add(0, 1, 0, sample{Cost: costs[1], MeanPacket: 43_210})
		r.add(0, 2, 0, sample{Cost: costs[1] - 10}) // 0.7, 0.475, 0.3
	}
	r.add(0, 0, 0, sample{Cost: 100})
	r.add(0, 1, 0, sample{Cost: 900, Others: 0.5}) // left out
	r.add(0, 2, 0, sample{Cost: 900, Others: 0.5})
	r.finish()
	var got strings.Builder
	r.printTargets(&got)
	want := `
What must be reached: the middle of the ratios in each round, and the ratios of the medians and of the best
orch overlay                 over kernel VXLAN,                        one TCP stream   0.50    1.00  0.40  (below 1)
least eBPF overlay, no state over kernel VXLAN,                        one TCP stream   0.47    0.93  0.30  (no overlay costs less)
kernel VXLAN                 delivers a stream in packets of 45.0 KB
orch overlay                 delivers a stream in packets of 43.2 KB
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
