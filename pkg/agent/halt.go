package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// clientsFirst is how long database servers wait for the end of the node's other tasks, which may still need them.
const clientsFirst = 10 * time.Second

// runnersPatience is how long Halt waits for the steps that are under way, such as the start of a container.
const runnersPatience = 5 * time.Second

// hooksPatience limits pre_stop in Halt, so that the stop signal comes while the machine still waits.
const hooksPatience = 30 * time.Second

// HaltOrder decides when a task of a machine that shuts down may stop. It calls stop once, and returns its error.
type HaltOrder = func(t *api.Task, stop func() error) error

// Halt gives each task its pre_stop, its stop signal and its grace period, because the machine shuts down. An engine with
// live-restore would leave that to the last seconds of the machine, when volumes and the network are gone.
//
// The agent starts no task afterwards, and reports no end: the leader would apply the restart policy to a task that has
// not ended by itself. The next daemon reports the tasks as ended with their engine.
func (a *Agent) Halt(ctx context.Context, inOrder HaltOrder) error {
	a.halted.Set(true)
	view := a.View()
	if view == nil {
		return errors.New("no manager has told this daemon its tasks")
	}
	runners, cancel := context.WithTimeout(ctx, runnersPatience)
	defer cancel()
	_, _ = a.runnersEnded.Await(runners, func(ended bool) bool { return ended }) // one that hangs must not cost the others their signal
	var clients, servers errgroup.Group
	serversWait, clientsEnded := context.WithTimeout(ctx, clientsFirst)
	defer clientsEnded()
	tasks := slices.DeleteFunc(api.Sorted(view.Tasks), func(t *api.Task) bool { return t.NodeID != a.Node || !t.MayRun() })
	news := newHaltNews(a.Gossip, tasks)
	renewing, stopRenewing := context.WithCancel(ctx)
	defer stopRenewing()
	go news.renew(renewing)
	for _, t := range tasks {
		stop := func() error { return a.haltTask(ctx, t, news) }
		if !database.Recognize(&t.Spec).IsMounted() {
			clients.Go(func() error { return inOrder(t, stop) })
			continue
		}
		servers.Go(func() error {
			<-serversWait.Done()
			return inOrder(t, stop)
		})
	}
	err := clients.Wait()
	clientsEnded()
	return errors.Join(err, servers.Wait())
}

func (a *Agent) haltTask(ctx context.Context, t *api.Task, news *haltNews) error {
	news.begin(t)
	a.awaitPreStop(ctx, t)
	if err := a.Runtime.StopTask(ctx, t.ID, haltGrace(t)); err != nil {
		return err
	}
	news.end(t)
	return nil
}

// awaitPreStop stands in for the task's runner, which has ended. The runtime does not repeat a hook that the runner has begun.
func (a *Agent) awaitPreStop(ctx context.Context, t *api.Task) {
	ctx, cancel := context.WithTimeout(ctx, hooksPatience)
	defer cancel()
	r := &taskRunner{agent: a, id: t.ID}
	ended, err := r.preStop(ctx, t)
	for !ended && err == nil && ctx.Err() == nil {
		wait.Sleep(ctx, r.again)
		ended, err = r.preStop(ctx, t)
	}
	if !ended || r.stopped.failure != "" {
		a.Log.Warn("a task gets its stop signal although its pre_stop has not succeeded", "task", t.ID, "why", r.stopped.failure, "err", cmp.Or(err, ctx.Err()))
	}
}

// runTasks runs the tasks' runners until ctx ends, or until Halt.
func (a *Agent) runTasks(ctx context.Context) {
	defer a.runnersEnded.Set(true)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		_, _ = a.halted.Await(ctx, func(halted bool) bool { return halted })
	}()
	a.tasks.run(ctx)
}
