package model

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// world is everything that exists during one day.
type world struct {
	mu sync.Mutex // see the package's comment

	ctx  context.Context //nolint:containedctx // ends with the day
	cli  CommandLine
	dice dice

	drawing sync.Mutex // guards ids
	ids     dice

	skipped  atomic.Int64 // see clock
	machines []*machine
	laptop   *machine
	wires    wires
	group    *group        // of the managers that have the newest epoch
	state    *api.Snapshot // the newest that this group has committed

	commands []*command // that still run
	typed    int        // commands, with those that have ended
	inDrill  bool       // the operator types only what a drill has written, and confirms no loss
	watchers []watcher
	journal  journal
	writing  sync.Mutex // guards the lines of the journal

	// What the subjects keep.
	stacks  stacks
	people  people
	members members
	data    data
	mirrors mirrorWorld
	outage  siteWatch
	givenUp func(*api.Task) // sees the lost tasks that the leader gives up; may be nil
}

func newWorld(ctx context.Context, seed uint64, cli CommandLine) *world {
	w := &world{ctx: ctx, cli: cli, dice: dice{seed: seed}, ids: dice{seed: seed}, state: &api.Snapshot{}}
	w.laptop = w.newMachine("laptop", 100)
	return w
}

// enter takes the lock, and returns the function that releases it.
func (w *world) enter() (leave func()) {
	w.mu.Lock()
	return w.mu.Unlock
}

// outside calls f without the lock.
func (w *world) outside(f func()) {
	w.mu.Unlock()
	defer w.mu.Lock()
	f()
}

// sleep reports whether the time has passed before ctx ended.
func (w *world) sleep(ctx context.Context, d time.Duration) (passed bool) {
	w.outside(func() { passed = wait.Sleep(ctx, d) })
	return passed
}

// await calls done now and after each signal. It reports whether done was true before ctx ended.
func (w *world) await(ctx context.Context, signal *wait.Signal, done func() bool) bool {
	for !done() {
		if ctx.Err() != nil {
			return false
		}
		changed := signal.Changed()
		w.outside(func() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		})
	}
	return true
}

// within reports whether done becomes true in time. It asks a few times a second.
func (w *world) within(limit time.Duration, done func() bool) bool {
	for end := time.Now().Add(limit); !done(); {
		if !time.Now().Before(end) || !w.sleep(w.ctx, 250*time.Millisecond) {
			return false
		}
	}
	return true
}

// after calls f later, unless the day has ended.
func (w *world) after(d time.Duration, f func()) {
	time.AfterFunc(d, func() {
		defer w.enter()()
		defer w.catch()
		if w.ctx.Err() == nil {
			f()
		}
	})
}

// spawn runs f beside its caller.
func (w *world) spawn(f func()) {
	go func() {
		defer w.enter()()
		defer w.catch()
		f()
	}()
}

// catch turns a panic into a violation. It has to be deferred.
func (w *world) catch() {
	if cause := recover(); cause != nil {
		w.violate(noPanic, "%v\n%s", cause, debug.Stack())
	}
}

// now is the true time.
func (w *world) now() time.Time { return time.Now().Add(time.Duration(w.skipped.Load())).UTC() }

// machineOf returns the machine that is this node; nil if none is any more.
func (w *world) machineOf(id api.NodeID) *machine {
	for _, m := range w.machines {
		if m.identity.Node == id {
			return m
		}
	}
	return nil
}

// machinesWhere returns the machines for which match is true.
func (w *world) machinesWhere(match func(*machine) bool) (found []*machine) {
	for _, m := range w.machines {
		if match(m) {
			found = append(found, m)
		}
	}
	return found
}

// leader returns the machine that leads; nil if none does.
func (w *world) leader() *machine {
	if w.group == nil || w.group.leader == nil {
		return nil
	}
	return w.group.leader.daemon.machine
}

// addMachine adds a machine whose daemon runs, and is in no cluster.
func (w *world) addMachine() *machine {
	w.members.bought++
	number := w.members.bought
	m := w.newMachine(fmt.Sprint("n", number), byte(number))
	m.old = w.beginsOld() && !w.members.setUp
	w.machines = append(w.machines, m)
	m.startDaemon()
	return m
}
