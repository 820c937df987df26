package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/chromium"
)

// followFault is something that happens to the leader.
type followFault struct {
	name       string
	begin, end func(ctx context.Context, node string) error
	brief      bool // connections to the leader survive it
}

// followLab is a cluster whose leader is about to fail.
type followLab struct {
	*cluster
	fault        followFault
	victim, safe string // the leader, and a follower
	home         string // of a laptop whose context calls the leader first
}

// TestFollow runs commands that follow something while the leader fails: on a laptop that calls the leader, and on
// a follower. With ORCH_FOLLOW_BUILDS it also builds, which must not happen beside other tests that build.
func TestFollow(t *testing.T) {
	if os.Getenv("ORCH_FOLLOW_BUILDS") == "" {
		t.Parallel()
	}
	// No task is replaced, and a brief stall causes an election.
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC, Lease: 5 * time.Minute, ElectionTimeout: api.DefaultElectionTimeout})
	t.Cleanup(c.Setenv("PROBE_IMAGE", probeImage("v1")))
	access := filepath.Join(t.TempDir(), "ada")
	c.run(t, "n1", "user", "add", "ada", "--role", "admin", "--output", access)
	pause := func(_ context.Context, node string) error { return c.Pause(node) }
	resume := func(_ context.Context, node string) error { return c.Resume(node) }
	stall := func(ctx context.Context, node string) error {
		err := pause(ctx, node)
		time.Sleep(600 * time.Millisecond)
		return errors.Join(err, resume(ctx, node))
	}
	for _, fault := range []followFault{
		{"stalled", stall, resume, true},
		{"killed", c.KillDaemon, c.Start, false},
		{"paused", pause, resume, false},
		{"cut off", c.splitOff, c.rejoin, false},
	} {
		t.Run(fault.name, func(t *testing.T) {
			f := &followLab{cluster: c, fault: fault, victim: c.leader(t, "n1"), home: t.TempDir()}
			f.safe = c.names(f.victim)[0]
			args := []string{"context", "create", "ada", "--from", access}
			for _, node := range append([]string{f.victim}, c.names(f.victim)...) {
				args = append(args, "--manager", c.find(node).Addr.String())
			}
			f.start(t, lab.ClientName, append([]string{"env", "HOME=" + f.home, c.orch}, args...)...).succeeds(t)
			t.Cleanup(c.Setenv("SAFE", f.safe))
			c.deploy(t, "follow", "v1")
			f.goThrough(t)
		})
	}
}

// splitOff separates a node from the other nodes, but not from the client.
func (c *cluster) splitOff(ctx context.Context, node string) error {
	const rules = "table bridge split {\nchain ports {\ntype filter hook forward priority 0\niifname %[1]s oifname {%[2]s} drop\niifname {%[2]s} oifname %[1]s drop\n}\n}"
	return exec.CommandContext(ctx, "ip", "netns", "exec", c.NamespaceName("sw"), "nft", fmt.Sprintf(rules, node, strings.Join(c.names(node), ", "))).Run()
}

func (c *cluster) rejoin(ctx context.Context, _ string) error {
	return exec.CommandContext(ctx, "ip", "netns", "exec", c.NamespaceName("sw"), "nft", "delete table bridge split").Run()
}

// followCheck is a command that runs before the fault begins. Both functions are optional.
type followCheck struct {
	during func(*testing.T) // while the fault lasts
	after  func(*testing.T)
}

func (f *followLab) goThrough(t *testing.T) {
	checks := map[string]followCheck{
		"logs":               f.logs(t, f.onLaptop(t, "service", "logs", "-f", "--tail", "3", "follow_count")),
		"logs on a follower": f.logs(t, f.onSafe(t, "stack", "logs", "-f", "--tail", "3", "follow", "count", "late")),
		"logs for docker":    f.logs(t, f.dockerLogs(t)),
		"stale logs":         f.staleLogs(t),
		"events":             f.events(t, f.onLaptop, "laptop"),
		"events on follower": f.events(t, f.onSafe, "follower"),
		"port-forward":       f.portForward(t),
		"page":               f.page(t),
	}
	// The following commands end by themselves, so they start last.
	checks["build"] = f.build(t)
	checks["job run"] = f.jobRun(t)
	checks["exec"] = f.exec(t)
	checks["update"] = f.update(t)

	mustDo(t, f.fault.begin(t.Context(), f.victim))
	start := time.Now()
	end := sync.OnceFunc(func() { mustDo(t, f.fault.end(context.Background(), f.victim)) })
	defer end()
	for name, check := range checks {
		if check.during != nil {
			t.Run(name, check.during)
		}
	}
	t.Logf("all commands went on %.1f s after the fault began", time.Since(start).Seconds())
	end()
	for name, check := range checks {
		if check.after != nil {
			t.Run(name+" afterwards", check.after)
		}
	}
}

// logs expects every line once: from the other nodes during the fault, and from all nodes after it.
func (f *followLab) logs(t *testing.T, p *followed) followCheck {
	reach := func(nodes ...string) func(*testing.T) {
		return func(t *testing.T) { f.awaitLines(t, p.text, nodes...) }
	}
	reach(f.names()...)(t)
	return followCheck{reach(f.names(f.victim)...), reach(f.names()...)}
}

// staleLogs expects that a manager goes on showing its own tasks, also if it is cut off.
func (f *followLab) staleLogs(t *testing.T) followCheck {
	if f.fault.name != "cut off" {
		return followCheck{}
	}
	p := f.start(t, f.victim, f.orch, "--stale", "service", "logs", "-f", "--tail", "3", "follow_count")
	f.awaitLines(t, p.text, f.names()...)
	return followCheck{func(t *testing.T) { f.awaitLines(t, p.text, f.victim) }, func(t *testing.T) { f.awaitLines(t, p.text, f.names()...) }}
}

var countLine = regexp.MustCompile(`count ([0-9a-z]+) (\d+)`)

// counted returns the sorted numbers in a text, by the host name of the task.
func counted(text string) map[string][]int {
	numbers := make(map[string][]int)
	for _, match := range countLine.FindAllStringSubmatch(text, -1) {
		n, _ := strconv.Atoi(match[2])
		numbers[match[1]] = append(numbers[match[1]], n)
	}
	for _, list := range numbers {
		slices.Sort(list)
	}
	return numbers
}

// awaitLines waits until a text has the present lines of follow_count on these nodes, without gaps or repetitions.
func (f *followLab) awaitLines(t *testing.T, text func() string, nodes ...string) {
	t.Helper()
	present := make(map[string][]int)
	for _, node := range nodes {
		await(t, patience, "the last line on "+node, func() error {
			out, err := f.Orch(t.Context(), node, "--stale", "service", "logs", "--tail", "3", "follow_count."+node)
			for task, numbers := range counted(string(out)) {
				present[task] = numbers
				return nil
			}
			return fmt.Errorf("%q, %w", out, err)
		})
	}
	await(t, patience, "every line once", func() error {
		all := counted(text())
		for task, numbers := range present {
			for _, got := range byOutput(all[task]) {
				if len(got) == 0 || got[len(got)-1] < numbers[0] {
					return fmt.Errorf("task %s has not reached line %d:\n%s", task, numbers[0], lastPart(text()))
				}
			}
		}
		for task, numbers := range all {
			for _, got := range byOutput(numbers) {
				for i := 1; i < len(got); i++ {
					if got[i] != nextOnOutput(got[i-1]) {
						return fmt.Errorf("task %s has line %d after %d", task, got[i], got[i-1])
					}
				}
			}
		}
		return nil
	})
}

// byOutput splits the probe's numbers into standard output and standard error. A busy engine stores the two outputs
// out of order, so --tail may begin at different numbers in them.
func byOutput(numbers []int) (outputs [2][]int) {
	for _, n := range numbers {
		if n%3 == 0 {
			outputs[1] = append(outputs[1], n)
		} else {
			outputs[0] = append(outputs[0], n)
		}
	}
	return outputs
}

// nextOnOutput returns the number that follows n on the same output.
func nextOnOutput(n int) int { return n + [3]int{3, 1, 2}[n%3] }

func lastPart(text string) string { return text[max(0, len(text)-600):] }

func (f *followLab) dockerLogs(t *testing.T) *followed {
	res, err := f.dockerSocket(f.safe).open(t.Context(), http.MethodGet, "/services/follow_count/logs?follow=1&stdout=1&stderr=1&tail=3", nil)
	if err != nil {
		t.Fatal(err)
	}
	p := &followed{}
	go func() { _, _ = io.Copy(p, res.Body) }() // ends with the test
	return p
}

// events expects the events of changes before, during and after the fault, each once.
func (f *followLab) events(t *testing.T, on func(*testing.T, ...string) *followed, who string) followCheck {
	p := on(t, "events", "--since", "1m", "--filter", "type=network", "--format", "<{{.name}} {{.what}}>")
	var want []string
	change := func(when string) func(*testing.T) {
		return func(t *testing.T) {
			name := strings.ReplaceAll(strings.Join([]string{f.fault.name, who, when}, "-"), " ", "")
			await(t, patience, "a change", func() error {
				_, _ = f.Orch(t.Context(), f.safe, "network", "create", name)
				_, err := f.Orch(t.Context(), f.safe, "network", "inspect", name)
				return err
			})
			want = append(want, "<"+name+" created>")
			p.await(t, want[len(want)-1])
			for _, event := range want {
				if n := strings.Count(p.text(), event); n != 1 {
					t.Errorf("%s is shown %d times", event, n)
				}
			}
		}
	}
	change("before")(t)
	return followCheck{change("during"), change("after")}
}

// portForward expects that no new connection fails once the cluster has another leader.
func (f *followLab) portForward(t *testing.T) followCheck {
	p := f.onLaptop(t, "port-forward", "follow_count."+f.safe, "0:8080")
	p.await(t, " to port 8080")
	get := func(t *testing.T) {
		await(t, patience, "the leader is replaced", func() error {
			if !f.fault.brief && f.leader(t, f.safe) == f.victim {
				return errors.New("it still leads")
			}
			// After an earlier election the victim is a follower, and has to notice the cut itself.
			if f.fault.name == "cut off" && f.knowsLeader(t, f.victim) {
				return errors.New("it still knows a leader")
			}
			return nil
		})
		if _, err := fetch(f.HTTP(lab.ClientName), "http://"+strings.Fields(p.text())[1]+"/health"); err != nil {
			t.Errorf("%v\n%s", err, p.text())
		}
	}
	return followCheck{during: get}
}

// knowsLeader reports whether a manager believes that the cluster has a leader.
func (c *cluster) knowsLeader(t *testing.T, manager string) bool {
	t.Helper()
	var info api.Info
	mustDo(t, json.Unmarshal([]byte(c.run(t, manager, "info", "--format", "json")), &info))
	return !info.NoLeader
}

// page follows a log in a browser. The log also continues after the browser has connected again.
func (f *followLab) page(t *testing.T) followCheck {
	if f.fault.name != "killed" {
		return followCheck{}
	}
	client, err := f.Namespace(lab.ClientName)
	mustDo(t, err)
	tab, ui := chromium.Start(t, client, f.find(f.safe).Addr.String()), f.onLaptop(t, "ui", "--no-open")
	ui.await(t, "/#code=")
	link := regexp.MustCompile(`(\S+)/#code=\S+`).FindStringSubmatch(ui.text())
	tab.Open(link[0])
	tab.Await(".counts", "tasks")
	tab.Open(link[1] + "/logs?of=follow_count")
	reach := func(t *testing.T, nodes ...string) {
		f.awaitLines(t, func() string { return strings.Join(tab.For(t).Texts("#log samp"), "\n") }, nodes...)
	}
	reach(t, f.names()...)
	return followCheck{func(t *testing.T) { reach(t, f.names(f.victim)...) }, func(t *testing.T) {
		reach(t, f.names()...)
		tab.For(t).Press("#live")
		tab.For(t).Press("#live")
		reach(t, f.names()...)
	}}
}

func (f *followLab) jobRun(t *testing.T) followCheck {
	p := f.onLaptop(t, "job", "run", "follow_job")
	p.await(t, "count ")
	return followCheck{during: func(t *testing.T) {
		p.succeeds(t)
		p.countsTo(t, 100)
	}}
}

// exec expects that a command survives an election, and that it fails clearly if its own manager is gone.
func (f *followLab) exec(t *testing.T) followCheck {
	args := []string{"exec", "-T", "follow_count." + f.safe, "/probe", "count"}
	last := "1000000"
	if f.fault.brief {
		last = "60"
	}
	near, far := f.onSafe(t, append(args, "60")...), f.onLaptop(t, append(args, last)...)
	near.await(t, "count ")
	far.await(t, "count ")
	return followCheck{during: func(t *testing.T) {
		near.succeeds(t)
		near.countsTo(t, 60)
		if f.fault.brief {
			far.succeeds(t)
			far.countsTo(t, 60)
			return
		}
		var exit *exec.ExitError
		if err := far.wait(t); !errors.As(err, &exit) || exit.ExitCode() != 125 || !strings.Contains(far.text(), "lost the connection to") {
			t.Errorf("%v: %s", err, lastPart(far.text()))
		}
		for _, numbers := range counted(far.text()) {
			if len(slices.Compact(slices.Clone(numbers))) != len(numbers) {
				t.Errorf("the command was repeated: %v", numbers)
			}
		}
	}}
}

// update waits for a service. Its new task starts while the stack's log is followed.
func (f *followLab) update(t *testing.T) followCheck {
	p := f.onLaptop(t, "service", "update", "--force", "--update-monitor", "2s", "follow_late")
	p.await(t, "follow_late")
	return followCheck{during: p.succeeds}
}

// build expects that a build on a follower ends well.
func (f *followLab) build(t *testing.T) followCheck {
	if os.Getenv("ORCH_FOLLOW_BUILDS") == "" {
		return followCheck{}
	}
	dir, image := t.TempDir(), fmt.Sprintf("follow-%d-%d", os.Getpid(), time.Now().Unix())
	mustDo(t, os.Link(probeProgram, filepath.Join(dir, "probe")))
	mustDo(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM scratch\nCOPY probe /probe\nRUN [\"/probe\", \"count\", \"200\", \""+image+"\"]\n"), 0o600))
	file := filepath.Join(dir, "compose.yaml")
	mustDo(t, os.WriteFile(file, []byte("services: {web: {image: "+image+", build: {context: ., network: none}, command: [/probe], deploy: {replicas: 0}}}"), 0o600))
	p := f.onLaptop(t, "deploy", "-c", file, "--build-on", f.safe, "built")
	p.await(t, " 10\n")
	return followCheck{during: func(t *testing.T) {
		p.succeeds(t)
		f.run(t, f.safe, "stack", "rm", "built")
		removeImage(t, docker, image)
	}}
}

// followed is a running command, with both of its outputs.
type followed struct {
	mu    sync.Mutex
	out   strings.Builder
	ended chan struct{}
	err   error
}

func (f *followLab) onLaptop(t *testing.T, args ...string) *followed {
	return f.start(t, lab.ClientName, append([]string{"env", "-u", "ORCH_HOST", "-u", "BROWSER", "HOME=" + f.home, f.orch, "--context", "ada"}, args...)...)
}

func (f *followLab) onSafe(t *testing.T, args ...string) *followed {
	return f.start(t, f.safe, append([]string{f.orch}, args...)...)
}

func (f *followLab) start(t *testing.T, member string, args ...string) *followed {
	t.Helper()
	p, cmd := &followed{ended: make(chan struct{})}, exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = p, p
	mustDo(t, f.Spawn(member, cmd))
	go func() {
		defer close(p.ended)
		p.err = cmd.Wait()
	}()
	t.Cleanup(func() { <-p.ended })
	return p
}

func (p *followed) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(b)
}

func (p *followed) text() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.String()
}

func (p *followed) await(t *testing.T, text string) {
	t.Helper()
	await(t, patience, "the output has "+text, func() error {
		if !strings.Contains(p.text(), text) {
			return fmt.Errorf("it ends with %q", lastPart(p.text()))
		}
		return nil
	})
}

func (p *followed) wait(t *testing.T) error {
	t.Helper()
	select {
	case <-p.ended:
	case <-time.After(patience):
		t.Fatalf("the command hangs: %s", lastPart(p.text()))
	}
	return p.err
}

func (p *followed) succeeds(t *testing.T) {
	t.Helper()
	if err := p.wait(t); err != nil {
		t.Fatalf("%v: %s", err, lastPart(p.text()))
	}
}

// countsTo expects the numbers from 1 to last, each once.
func (p *followed) countsTo(t *testing.T, last int) {
	t.Helper()
	var numbers []int
	for _, list := range counted(p.text()) {
		numbers = append(numbers, list...)
	}
	if len(numbers) != last || len(slices.Compact(slices.Clone(numbers))) != last || numbers[last-1] != last {
		t.Errorf("want the numbers up to %d, got %v", last, numbers)
	}
}
