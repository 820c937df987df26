package model

import (
	"cmp"
	"context"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// day is what a seed means.
type day struct {
	seed              uint64
	managers, workers int
	steps             []plannedStep
}

type plannedStep struct {
	number    int // in the whole day
	operation operation
	seed      uint64
	// overlap is when the next step begins, even if this one has not ended; 0: a pause after its end.
	overlap time.Duration
	pause   time.Duration
}

const stepsPerDay = 30

// planDay draws a day. Each day lacks some operations and has a few very often: rare sequences are likelier that way
// than in an even mix.
func planDay(seed uint64) day {
	s := &step{Rand: rand.New(rand.NewPCG(seed, 1))}
	d := day{seed: seed, managers: oneOf(s, 1, 3, 3, 3, 3, 3), workers: s.IntN(3)}
	if seed > mirrorSeeds {
		d.workers = max(d.workers, 2-d.managers)
	}
	var urn []operation
	add := func(op operation) {
		planned := plannedStep{number: len(d.steps) + 1, operation: op, seed: s.Uint64(), pause: s.awhile() / 4}
		if s.chance(35) {
			planned.overlap = time.Duration(1 + s.Int64N(int64(oneOf(s, 30*time.Millisecond, time.Second, 5*time.Second))))
		}
		d.steps = append(d.steps, planned)
	}
	for _, op := range operationsOf(seed) {
		if op.early && s.chance(85) {
			add(op)
			d.steps[len(d.steps)-1].overlap = 0
		}
		for range op.weight * oneOf(s, 0, 1, 1, 1, 4) {
			urn = append(urn, op)
		}
	}
	for range stepsPerDay {
		add(oneOf(s, urn...))
	}
	if s.chance(25) {
		add(tryDatabase)
	}
	if s.chance(50) {
		add(loseAsForetold)
	}
	if s.chance(50) {
		add(outlastSilence)
	}
	if s.chance(40) {
		add(makeMistakes)
	}
	add(endureOutage)
	return d
}

// live runs the day. The test does not fail: the journal has the violation, if there is one.
func (d day) live(t *testing.T, cli CommandLine, traced bool) (result journal) {
	cryptotest.SetGlobalRandom(t, d.seed)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(midnight) + time.Duration(mix(d.seed)%uint64(48*time.Hour)))
		ctx, stop := context.WithCancel(t.Context())
		w := newWorld(ctx, d.seed, cli)
		w.journal = journal{traced: traced, served: map[string]int{}, excused: map[excused]bool{}, stop: stop}
		go collectGarbage(ctx)
		defer w.enter()()
		func() {
			defer w.catch()
			w.pass(d)
		}()
		w.end()
		result = w.journal
	})
	return result
}

// collectGarbage runs the collector only while all goroutines wait. Otherwise it would change their order.
func collectGarbage(ctx context.Context) {
	for wait.Sleep(ctx, 2*time.Minute+time.Nanosecond) {
		synctest.Wait()
		runtime.GC()
	}
}

func (w *world) pass(d day) {
	for _, subject := range subjects() {
		if subject.watch != nil {
			w.watchers = append(w.watchers, subject.watch(w))
		}
	}
	w.spawn(w.tick)
	w.newStep(d.seed).setUp(d.managers, d.workers)
	running := 0
	for _, planned := range d.steps {
		if planned.operation.solo {
			w.within(time.Hour, func() bool { return running == 0 })
		}
		ended := false
		running++
		w.trace("step %d: %s", planned.number, planned.operation.name)
		w.spawn(func() {
			defer func() { ended, running = true, running-1 }()
			planned.operation.run(w.newStep(planned.seed))
		})
		if planned.operation.solo {
			w.within(time.Hour, func() bool { return ended })
		} else if planned.overlap == 0 {
			w.within(20*time.Second, func() bool { return ended })
		}
		if !w.sleep(w.ctx, cmp.Or(planned.overlap, planned.pause)) {
			return
		}
	}
	w.within(time.Hour, func() bool { return running == 0 })
	w.newStep(d.seed).evening()
}

func (w *world) tick() {
	for w.sleep(w.ctx, time.Second) {
		for _, watcher := range w.watchers {
			if watcher.tick != nil {
				watcher.tick()
			}
		}
	}
}

// setUp creates the cluster.
func (s *step) setUp(managers, workers int) {
	s.mustSucceed(s.orchAt(on(s.addMachine()), "init"))
	for i := 1; i < managers+workers; i++ {
		role := api.RoleWorker
		if i < managers {
			role = api.RoleManager
		}
		s.mustSucceed(s.join(s.addMachine(), role))
	}
	s.members.setUp = true
	s.sleep(s.ctx, time.Second)
	if s.journal.violation == nil && !s.journal.traced {
		s.journal.lines = nil
	}
	s.say("# managers: %d, workers: %d, of the last release: %t", managers, workers, s.beginsOld())
}

func (w *world) mustSucceed(c *command) {
	if !c.succeeded() {
		w.violate(soundModel, "orch %s has failed: %s", strings.Join(c.args, " "), c.stderr)
	}
}

// settleTime is how long a cluster without faults may take to come to rest.
const settleTime = 5 * time.Minute

// evening ends a day. All faults are over, since each ends with its step.
func (s *step) evening() {
	s.say("# the evening: no more faults")
	for _, watcher := range s.watchers {
		if watcher.mend != nil && s.ctx.Err() == nil {
			watcher.mend(s)
		}
	}
	s.settle()
	for _, watcher := range s.watchers {
		if watcher.audit != nil && s.ctx.Err() == nil {
			watcher.audit(s)
		}
	}
}

// settle waits until the cluster is at rest.
func (w *world) settle() {
	var restless string
	atRest := func() bool {
		for _, watcher := range w.watchers {
			if watcher.unsettled == nil {
				continue
			}
			if restless = watcher.unsettled(); restless != "" {
				return false
			}
		}
		return true
	}
	if !w.within(settleTime, atRest) {
		w.violate(settles, "after %v: %s", settleTime, restless)
	}
}

// end stops everything. testing/synctest then fails the test if a goroutine is left.
func (w *world) end() {
	w.journal.stop()
	for _, m := range w.machines {
		m.killDaemon()
	}
	for len(w.wires.open) > 0 {
		w.wires.open[0].fail(errReset)
	}
	w.sleep(context.Background(), time.Hour)
}
