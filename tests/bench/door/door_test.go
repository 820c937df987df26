package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/need"
)

// asCommandKey makes the test's program the command.
const asCommandKey = "ORCH_BENCH_DOOR_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(asCommandKey) != "" {
		main()
	}
	os.Exit(m.Run())
}

// A short run gets right answers from all contenders, and has a figure for each line.
func TestShortRun(t *testing.T) {
	need.Root(t)
	for _, name := range missingPrograms() {
		need.Program(t, name)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-rounds=1", "-time=100ms", "-connections=4", "-requests=100", "-bodies=4", "-rate=200", "-open=20", "-hosts=40")
	cmd.Env = append(os.Environ(), asCommandKey+"=1", "TMPDIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for times, lines := range map[int][]string{
		// A CPU time has a line for the whole machine, and one for the proxy alone.
		2: append([]string{"request, HTTPS, ", "request, HTTP/2, ", "new TLS connection", "response of 1 MB, HTTPS, "}, notForUsers...),
		1: {
			"median latency", "99th percentile", "MB, idle ", "MB, 20 HTTP/2 connections",
			"an endpoint ", "a route ", "a certificate and ",
		},
	} {
		for _, want := range lines {
			if strings.Count(string(out), "\n| "+want) != times {
				t.Errorf("the output does not have %d lines %q", times, want)
			}
		}
	}
	if left, _ := os.ReadDir(cmd.Env[len(cmd.Env)-1][len("TMPDIR="):]); len(left) > 0 {
		t.Errorf("the run left %v", left)
	}
	if t.Failed() {
		t.Logf("%s", out)
	}
}

func TestFailedRequestsAreErrors(t *testing.T) {
	for report, want := range map[string]int{
		"requests: 50 total, 50 started, 45 done, 40 succeeded, 0 failed, 0 errored, 0 timeout": 40,
		"requests: 50 total, 50 started, 50 done, 49 succeeded, 1 failed, 0 errored, 0 timeout": 0,
		"requests: 50 total, 50 started, 50 done, 0 succeeded, 0 failed, 0 errored, 0 timeout":  0,
		"": 0,
	} {
		if got, err := parseH2load(report); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: got %d, %v", report, got, err)
		}
	}
}

func TestShortResponsesAreErrors(t *testing.T) {
	const requests = "4 succeeded, 0 failed, 0 errored, 0 timeout\n"
	for data, want := range map[string]int{"(4400) total, (400) headers, 3.91KB (4000) data": 4, "(4000) total, (400) headers, 3.52KB (3600) data": 0, "": 0} {
		if got, err := parseTransfer(requests+data, 1000); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: got %d, %v", data, got, err)
		}
	}
}
