package e2e

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// aim describes a command to the round's fault.
type aim struct {
	near    []string // the nodes that the command needs; they are hit most often
	spared  []string // nodes that are never hit
	asked   string   // a manager that stays; by default a random one
	on      string   // the node that runs the command; by default that manager
	planned bool     // the command has --plan
	fragile bool     // the manual lets any fault fail the command, as it does for backups and transfers
	doomed  bool     // the command fails without a fault, too
}

// result is the end of a command.
type result struct {
	output string
	err    error
	ended  time.Time
	unsure bool // the command has said that it does not know whether its change was made
}

// wasTrue compares the exit code of a transfer with what has happened. The command also waits for the services. So it
// may report the transfer as done, and then fail because the fault keeps a task from starting.
func (d *day) wasTrue(r result, happened bool) {
	d.t.Helper()
	reported := strings.Contains(r.output, " is restored on ") || strings.Contains(r.output, " is now on ")
	done := r.err == nil || reported && !d.struck.mild() && strings.Contains(r.output, "orch: does not run:")
	if done && !happened || !done && happened && !r.unsure {
		d.t.Errorf("the command has ended with %v; its work is done: %v", r.err, happened)
	}
}

// insist repeats a command that the fault has failed.
func (d *day) insist(a aim, args ...string) result {
	d.t.Helper()
	r := d.attempt(a, args...)
	if r.err != nil {
		r = d.attempt(aim{on: a.on}, args...)
	}
	return r
}

// attempt runs a command. The round's fault disturbs its first command, and is over when attempt returns. A command
// may fail only if it was disturbed, and if the fault or the command's aim allows that.
func (d *day) attempt(a aim, args ...string) result {
	d.t.Helper()
	if d.struck != nil {
		return d.calmly(a, args...)
	}
	victim := d.chooseVictim(a)
	asked := a.asked
	if asked == "" {
		asked = d.manager(append(d.lostNodes(), victim)...)
	}
	if d.fault.harm == engineDown { // an engine that stops waits for its front door, as a drain does
		a.near = append(a.near, victim)
	}
	d.openStreams(a.near)
	var forecast *forecast
	if a.planned && !d.fault.harm.endsTasks() {
		forecast = d.foretell(asked, args)
		defer forecast.end()
	}
	c := d.begin(cmp.Or(a.on, asked), args)
	d.awaitMoment(c, asked)
	d.strike(victim, asked, c)
	d.releaseStreams()
	r := c.await()
	d.closeStreams()

	mild := d.struck.mild()
	switch {
	case r.err == nil || a.doomed:
	case d.fault.harm == changed, mild && !a.fragile, r.ended.Before(d.struck.from):
		d.t.Fatalf("the command has failed, which its fault does not allow: %v", r.err)
	default:
		d.counts["commands failed by their fault"]++
	}
	if forecast != nil && mild {
		forecast.compare(r, victim)
	}
	return r
}

// calmly runs a command without a fault.
func (d *day) calmly(a aim, args ...string) result {
	d.t.Helper()
	r := d.begin(cmp.Or(a.on, "n1"), args).await()
	if r.err != nil && !a.doomed {
		d.t.Fatalf("the command has failed without a fault: %v", r.err)
	}
	return r
}

// chooseVictim prefers the command's nodes, and then the leader.
func (d *day) chooseVictim(a aim) string {
	candidates := d.names()
	if d.fault.ownEngine {
		candidates = ownEngines
	}
	candidates = except(candidates, slices.Concat(a.spared, d.lostNodes())...)
	preferred := a.near
	switch roll := d.IntN(4); {
	case d.fault.harm == changed:
	case roll == 0:
		preferred = []string{d.leader(d.t, cmp.Or(a.asked, d.names(d.lostNodes()...)[0]))}
	case roll == 1:
		preferred = nil
	}
	if both := except(candidates, except(candidates, preferred...)...); len(both) > 0 {
		candidates = both
	}
	return oneOf(d.Rand, candidates)
}

// awaitMoment returns soon after the command's start, or after a random line of its output.
func (d *day) awaitMoment(c *dayCommand, asked string) {
	line := int(d.Float64() * float64(d.lines[c.kind()]))
	delay := d.upTo(oneOf(d.Rand, []time.Duration{20 * time.Millisecond, 300 * time.Millisecond, time.Second}))
	if d.fault.harm == changed { // as soon as the transfer runs: an earlier change could refuse it, and most are short
		for c.running.Err() == nil && d.idleFor(c.running, asked) == nil {
			pause(c.running, pollEach)
		}
		return
	}
	for c.running.Err() == nil && c.printed() < line {
		pause(c.running, time.Millisecond)
	}
	pause(c.running, delay)
}

func (d *day) upTo(limit time.Duration) time.Duration {
	return time.Duration(d.Float64() * float64(limit))
}

// strike causes the round's fault, mends it, and waits until the managers hear from the node again.
func (d *day) strike(node, asked string, c *dayCommand) {
	d.t.Helper()
	length := d.length
	o := &outage{node: node, harm: d.fault.harm, from: time.Now()}
	d.struck = o
	if c.running.Err() == nil {
		d.counts["faults that began while their command ran"]++
	}
	d.logf("%s: %s, for %.1f s", node, d.fault.name, length.Seconds())
	effect := d.fault.strike(d, node)
	var once sync.Once // sync.OnceFunc would turn a t.Fatal into a panic
	mend := func() { once.Do(effect.mend) }
	defer mend()
	await(d.t, patience, "the fault is seen to have happened", effect.seen)
	o.seen = time.Now()
	d.counts["fault seen: "+d.fault.name]++
	pause(d.t.Context(), time.Until(o.from.Add(length)))
	mend()
	o.to = time.Now()
	d.logf("mended")

	d.awaitReport(node, asked, o.to)
	o.lapsed = o.harm.silences() && time.Since(o.from) > labLease-2*time.Second // nodes report once a second
	o.long = o.lapsed || length > labLease
	if o.lapsed && length < labLease {
		d.counts["brief faults that took about a lease"]++
	}
	if o.endsTasks() {
		d.ends(onNodes(node))
	}
}

// awaitReport waits until a node is ready, and has reported after some time.
func (d *day) awaitReport(node, asked string, since time.Time) {
	d.t.Helper()
	d.await(node+" reports again", func() error {
		d.must(d.restartFull())
		passed := time.Since(since)
		nodes, err := d.nodes(d.t.Context(), asked)
		reports := func(n api.NodeEntry) bool {
			return n.Hostname == node && n.State == api.NodeReady && n.Acked > 0 && n.SeenAgo < passed
		}
		if err == nil && !slices.ContainsFunc(nodes, reports) {
			err = fmt.Errorf("it has not for %v", passed)
		}
		return err
	})
}

// dayCommand is an orch command that runs in the background.
type dayCommand struct {
	day     *day
	node    string
	args    []string
	running context.Context // ends with the command

	mu     sync.Mutex
	log    []string // the output, with times
	result result
}

// commandLimit ends a command that hangs.
const commandLimit = 3 * patience

// begin starts a command on a node, without a terminal.
func (d *day) begin(node string, args []string) *dayCommand {
	d.t.Helper()
	output, w, err := os.Pipe()
	d.must(err)
	defer w.Close()
	ctx, end := context.WithTimeout(d.t.Context(), commandLimit)
	running, ended := context.WithCancel(context.Background())
	c := &dayCommand{day: d, node: node, args: args, running: running}
	cmd := exec.CommandContext(ctx, d.orch, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = d.dir, d.env, w, w
	spawnErr := d.Spawn(node, cmd)
	go func() {
		defer ended()
		defer end()
		defer output.Close()
		for lines := bufio.NewScanner(output); lines.Scan(); {
			c.record(lines.Text())
		}
		c.result.err = cmp.Or(ctx.Err(), cmd.Wait())
		c.result.ended = time.Now()
	}()
	d.must(spawnErr)
	return c
}

func (c *dayCommand) record(line string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = append(c.log, clockTime(time.Now())+" "+line)
	c.result.output += line + "\n"
}

func (c *dayCommand) printed() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.log)
}

// kind is the same for commands that print about as many lines.
func (c *dayCommand) kind() string {
	switch c.args[0] {
	case "deploy":
		return c.args[2]
	case "join":
		return "join"
	}
	return strings.Join(c.args[:min(2, len(c.args))], " ")
}

func (c *dayCommand) await() result {
	d := c.day
	d.t.Helper()
	<-c.running.Done()
	r := c.result
	d.t.Logf("orch %s, on %s: %v\n%s", strings.Join(c.args, " "), c.node, r.err, strings.Join(c.log, "\n"))
	if r.err == context.DeadlineExceeded {
		d.t.Fatalf("the command has not ended after %v", commandLimit)
	}
	if r.err == nil {
		d.lines[c.kind()] = len(c.log)
	}
	r.unsure = strings.Contains(r.output, "check whether") // cluster.md, A change of leader
	return r
}
