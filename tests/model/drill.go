package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// drill is a day with one written step. The step causes a problem or a warning, and follows the advice. All watchers
// run as on any day, and the evening follows.
type drill struct {
	name string
	// code is the problem whose advice the drill follows; "": it follows a warning, or waits for a command.
	code api.ProblemCode
	// managers is how many of the three machines are managers; 0: only n1.
	managers int
	// moreWorkers join besides the three machines.
	moreWorkers int
	mirrors     bool
	run         func(drilling)
}

func allDrills() []drill {
	return slices.Concat(
		clusterDrills, serviceDrills, dataDrills, databaseDrills, warningDrills, waitDrills, drainDrills, mirrorDrills, survivorDrills,
		rebootDrills, outageDrills, silenceDrills, awaitedDrills, verifyDrills, breakInDrills, clientDrills, protectionDrills,
		mistakeDrills(), encryptionDrills, migrationDrills,
	)
}

// title is the name of the drill's test.
func (d drill) title() string { return strings.TrimSpace(string(d.code) + " " + d.name) }

// drillSeed has no nodes of the last release.
const drillSeed = 1

func (d drill) day() day {
	seed, managers := uint64(drillSeed), cmp.Or(d.managers, 1)
	if d.mirrors {
		seed += mirrorSeeds
	}
	run := func(s *step) {
		followed := false
		s.inDrill = true
		d.run(drilling{s, d.code, &followed})
		s.inDrill = false
		if d.code != "" && !followed {
			s.violate(soundModel, "the drill has not followed the advice of %s", d.code)
		}
	}
	only := plannedStep{number: 1, operation: operation{name: d.name, solo: true, run: run}, seed: seed}
	return day{seed: seed, managers: managers, workers: 3 - managers + d.moreWorkers, steps: []plannedStep{only}}
}

// runDrills shows each drill that fails.
func runDrills(t *testing.T, cli CommandLine, traced bool) {
	for _, d := range allDrills() {
		t.Run(d.title(), func(t *testing.T) {
			result := d.day().live(t, cli, traced)
			if result.violation != nil || traced {
				fmt.Fprintln(t.Output(), strings.Join(result.lines, "\n"))
			}
			if result.violation != nil {
				t.Errorf("it breaks %q: %s", result.violation.invariant, result.violation.text)
			}
		})
	}
}

// drilling is the step of a drill.
type drilling struct {
	*step
	code     api.ProblemCode
	followed *bool
}

// node returns the machine n1, n2 or n3.
func (d drilling) node(number int) *machine { return d.machines[number-1] }

// must runs a command line that has to succeed.
func (d drilling) must(format string, args ...any) *command {
	c := d.execute(&command{door: d.anyDoor(), args: shellWords(fmt.Sprintf(format, args...))})
	d.mustSucceed(c)
	return c
}

// mustSay checks that a command has printed some words.
func (d drilling) mustSay(c *command, words string) {
	if !strings.Contains(c.stdout+c.stderr, words) {
		d.violate(adviceMends, "%v does not say %q:\n%s%s", c, words, c.stdout, c.stderr)
	}
}

// deployText deploys the stack shop from the text of a file.
func (d drilling) deployText(text string, flags ...string) *command {
	return d.execute(&command{door: d.anyDoor(), args: slices.Concat([]string{"deploy", "-c", "-"}, flags, []string{"shop"}), stdin: text + "\n"})
}

// onlyOn keeps new tasks from all other machines while f runs.
func (d drilling) onlyOn(m *machine, f func()) {
	others := d.machinesWhere(func(other *machine) bool { return other != m })
	for _, other := range others {
		d.must("node update --availability pause %v", other)
	}
	f()
	d.sleep(d.ctx, time.Second) // a command with --detach may return before its task has a node
	for _, other := range others {
		d.must("node activate %v", other)
	}
}

// shownProblems asks as `orch top` does: also for the disks, and also without a leader.
func (d drilling) shownProblems() (problems []overview.Problem, known bool) {
	m, ctx := d.leader(), d.ctx
	if m == nil {
		m, ctx = d.anyManager(), rpc.WithRead(ctx, api.ReadStale)
	}
	client := m.localClient(nil)
	usage, errUsage := call(ctx, d.world, client, api.CallUsage, &api.UsageRequest{})
	nodes, errNodes := call(ctx, d.world, client, api.CallNodes, &api.NodesRequest{})
	services, errServices := call(ctx, d.world, client, api.CallServices, &api.ServicesRequest{Problems: true})
	if cmp.Or(errUsage, errNodes, errServices) != nil {
		return nil, false
	}
	cluster := overview.Cluster{Nodes: nodes.Nodes, Services: services.Services, Found: services.Problems, Usage: usage}
	return overview.Problems(overview.Observed(&cluster)), true
}

// showTime is how long a drill's problem may take to show.
const showTime = 6 * time.Minute

// lookUntil reports whether the problems become as wanted in time.
func (d drilling) lookUntil(limit time.Duration, wanted func([]overview.Problem) bool) bool {
	for end := time.Now().Add(limit); time.Now().Before(end) && d.sleep(d.ctx, 2*time.Second); {
		if problems, known := d.shownProblems(); known && wanted(problems) {
			return true
		}
	}
	return false
}

// follow waits for the drill's problem with some words in its advice. It calls fix, which does what these words say.
// The problem must then go.
func (d drilling) follow(words string, fix func(overview.Problem)) {
	var p overview.Problem
	var last []overview.Problem
	shows := func(problems []overview.Problem) bool {
		last = problems
		at := slices.IndexFunc(problems, func(p overview.Problem) bool { return p.Code == d.code && strings.Contains(adviceOf(p), words) })
		if at >= 0 {
			p = problems[at]
		}
		return at >= 0
	}
	if !d.lookUntil(showTime, shows) {
		d.violate(adviceMends, "no problem %s advises %q: %+v", d.code, words, last)
		return
	}
	d.sayProblem(p)
	fix(p)
	*d.followed = true
	isGone := func(problems []overview.Problem) bool { return !slices.ContainsFunc(problems, sameProblem(p)) }
	if !d.lookUntil(showTime, isGone) {
		d.violate(adviceMends, "%s %s keeps the problem %s after this advice: %s", p.Kind, p.Name, p.Code, adviceOf(p))
	}
}

// followCommand is follow for the advised command that has some words.
func (d drilling) followCommand(words string) {
	d.follow(words, func(p overview.Problem) { d.typeAdvised(adviceOf(p), words) })
}

// typeAdvised types the command of a text that has some words. The command must work as it stands.
func (d drilling) typeAdvised(text, words string) {
	for _, lines := range commandsIn(text) {
		if !strings.Contains("orch "+strings.Join(lines, " && orch "), words) {
			continue
		}
		for _, line := range lines {
			if c := d.execute(&command{door: d.anyDoor(), args: shellWords(line)}); !c.succeeded() {
				d.violate(adviceMends, "the advised %v fails: %s", c, c.stderr)
			}
		}
		return
	}
	d.violate(adviceMends, "no command with %q is advised in: %s", words, text)
}

// holds checks a fact that belongs to an invariant.
func (d drilling) holds(promised invariant, what string, isTrue bool) {
	if !isTrue {
		d.violate(promised, "this is not true: %s", what)
	}
}

// expect checks what the advice has promised.
func (d drilling) expect(what string, isTrue func() bool) {
	if !d.within(mendTime, isTrue) {
		d.violate(adviceMends, "after the advice, this is not true: %s", what)
	}
}

// expectRunning checks that a service runs an image, and nothing else.
func (d drilling) expectRunning(service, image string) {
	d.expect(service+" runs "+image, func() bool {
		var images []string
		for _, c := range d.allContainers() {
			if c.isRunning() && c.task.ServiceName == service {
				images = append(images, c.task.Spec.Image)
			}
		}
		return slices.Equal(slices.Compact(images), []string{image})
	})
}
