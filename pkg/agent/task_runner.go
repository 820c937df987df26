package agent

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// desired is what the managers want of a task.
type desired struct {
	known bool      // false until the view has answered
	task  *api.Task // with its placeholders filled in; nil unless the task is on this node
	// stored is the task from the view. node supplies the values for its placeholders.
	stored *api.Task
	node   *api.Node
	keep   bool   // its exited container is of interest, see isOutcome
	epoch  uint64 // of the view
}

// taskRunner brings one task to its desired state. Each step starts from what the runtime says,
// so that a new process can go on where an earlier one ended.
type taskRunner struct {
	agent    *Agent
	id       api.TaskID
	desired  cell[desired]
	events   signal // the runtime may have news of the task
	status   api.TaskStatus
	failed   failure
	compared desired // the last one that repeatStatus has seen

	again    time.Duration // the next step follows after this; 0: only on an event
	starting time.Time     // first look at the running container
	partly   time.Time     // since when only a part of its ports is open
	retried  bool          // the start was repeated, see lostGround
	stopping time.Time     // first attempt to stop the task
	clients  watch         // its connections while it stops
	closing  closing
	noPause  bool            // awaitPause has given up, so connections are awaited after pre_stop too
	told     time.Time       // last report of what the stop waits for
	volumes  *string         // the container's anonymous volumes; nil while unknown
	files    api.VolumeFiles // of the running container
	exposed  uint16          // the container's ExposedPort; 0 while unknown
	prefetch cell[prefetched]
	unproven bool // its healthcheck, perhaps the image's, has not passed yet
	startup  startup
	fetch    fileFetch
	restarts restarts
	started  hookRun // post_start
	stopped  hookRun // pre_stop
}

// pollInterval separates two looks at a container while no event will tell of a change.
const pollInterval = 150 * time.Millisecond

func newTaskRunner(a *Agent, id api.TaskID) *taskRunner {
	return &taskRunner{agent: a, id: id, events: newSignal()}
}

// setDesired wakes the runner if the task's desired state has changed: each step costs calls
// of the runtime.
func (r *taskRunner) setDesired(t *api.Task, node *api.Node, keep bool, epoch uint64) {
	old, _ := r.desired.Get()
	if old.known && old.stored == t && old.keep == keep && old.epoch == epoch && (old.node == node || old.task == t) {
		return
	}
	next := desired{known: true, task: t, stored: t, node: node, keep: keep, epoch: epoch}
	if t != nil && node != nil {
		next.task = t.Filled(node)
	}
	r.desired.Set(next)
}

// run takes steps until nothing of the task is left on this node.
func (r *taskRunner) run(ctx context.Context) {
	for ctx.Err() == nil {
		want, changed := r.desired.Get()
		var again <-chan time.Time
		if want.known {
			finished, err := r.step(ctx, want.task)
			if finished {
				return
			}
			if r.failed.isNew(err) && ctx.Err() == nil {
				r.agent.Log.Warn("task step", "task", r.id, "err", err)
			}
			if err != nil {
				again = time.After(retryDelay)
			} else if r.again > 0 {
				again = time.After(r.again)
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-r.events:
		case <-again:
		}
	}
}

// step does what the task needs next. A returned error is temporary, and the step is
// retried. What is wrong with the task itself goes into its status.
func (r *taskRunner) step(ctx context.Context, t *api.Task) (finished bool, err error) {
	r.again = 0
	finished, err = r.advance(ctx, t)
	r.repeatEnd(t)
	if r.status.State.Terminal() && r.status.State != api.TaskOrphaned && !finished { // an orphan may be stopping
		err = errors.Join(err, r.agent.Runtime.RemoveFiles(r.id)) // an ended task leaves no secrets
	}
	return finished, err
}

// repeatEnd renews the hint that the task has died until the state says so. Without a leader, the other nodes would
// forget the hint, and send clients to the task again.
func (r *taskRunner) repeatEnd(t *api.Task) {
	isUnconfirmed := t != nil && r.status.State.Terminal() && !t.Status.State.Terminal()
	if isUnconfirmed && r.agent.Gossip.Died()[r.id] {
		r.agent.Gossip.Broadcast(r.id)
		r.again = cmp.Or(r.again, heartbeat)
	}
}

func (r *taskRunner) advance(ctx context.Context, t *api.Task) (finished bool, err error) {
	if t == nil {
		return r.remove(ctx, false)
	}
	if t.Status.State == api.TaskPending && t.Desired == api.DesiredRun {
		return false, nil // waits for an address or a dependency
	}
	if t.Absent() {
		return false, r.reclaim(ctx, t)
	}
	r.status = t.Status.Advance(r.status)
	r.repeatStatus(t)
	if t.Status.State == api.TaskOrphaned {
		if done, err := r.stopOrphan(ctx, t); !done {
			return false, err
		}
	}
	if t.Desired == api.DesiredRemove {
		return r.clear(ctx)
	}
	if r.status.State.Terminal() {
		return false, r.release()
	}
	state, err := r.agent.Runtime.Task(ctx, r.id)
	if err != nil {
		r.agent.checkSandbox(r.id) // a stopping engine still sends events, but answers no calls
		return false, err
	}
	if state.Phase == api.ContainerExited {
		if handled, err := r.restart(ctx, t, state); handled {
			return false, err
		}
		r.restarts.over = true // record gives the container's anonymous volumes away
	}
	if err := r.record(ctx, t, state); err != nil {
		return false, err
	}
	return false, r.pursue(ctx, t, state)
}

// pursue takes the next step for a task that has not ended.
func (r *taskRunner) pursue(ctx context.Context, t *api.Task, state api.ContainerState) (err error) {
	switch {
	case t.Desired == api.DesiredStop:
		return r.stop(ctx, t, state)
	case state.Phase == api.ContainerExited:
		r.exited(ctx, t, state)
		return nil
	case state.Phase == api.ContainerNone && !r.status.State.Before(api.TaskStarting):
		r.agent.Gossip.Broadcast(r.id) // a task never gets a second container
		r.report(api.TaskStatus{State: api.TaskFailed, Message: "its container was removed", ContainerID: r.status.ContainerID})
		return nil
	case state.Phase != api.ContainerRunning && t.Desired != api.DesiredRun:
		return nil // it will not be started any more
	}
	if t.Spec.Singleton {
		if ok, err := r.leased(ctx, t, state); !ok {
			return err
		}
	}
	wanted, cancel := r.whileWanted(ctx)
	defer cancel()
	if state.Phase == api.ContainerRunning {
		r.startPrefetch(ctx, t)
		err = r.observe(wanted, t, state)
	} else if t.Spec.Attended != nil && state.Phase == api.ContainerCreated && state.SandboxRunning {
		r.awaitUser()
	} else {
		err = r.start(wanted, t)
	}
	if wanted.Err() != nil {
		err = nil // the next step stops or removes the task
	}
	return err
}

const (
	// attendTime is how long a task of `orch run` waits until its user is connected.
	attendTime = time.Minute
	attendPoll = 5 * time.Second
)

// awaitUser ends a task if no user attaches to it.
func (r *taskRunner) awaitUser() {
	if r.age() > attendTime {
		r.report(api.TaskStatus{State: api.TaskRejected, Message: "its user is gone"})
		return
	}
	r.again = attendPoll
}

// whileWanted returns a context that ends when the task has to stop. A slow image or a network
// that the kernel rejects must not delay that.
func (r *taskRunner) whileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = r.desired.Await(ctx, func(want desired) bool {
			return want.task == nil || want.task.Desired == api.DesiredStop || want.task.Desired == api.DesiredRemove
		})
	}()
	return ctx, cancel
}

// inspect returns and records the state of the task's container.
func (r *taskRunner) inspect(ctx context.Context, t *api.Task) (api.ContainerState, error) {
	state, err := r.agent.Runtime.Task(ctx, r.id)
	if err != nil {
		return state, err
	}
	return state, r.record(ctx, t, state)
}

// record keeps facts about the container for the task's status. The anonymous volumes of an ended task
// are kept for the slot's next task, which is created as soon as the end is reported.
func (r *taskRunner) record(ctx context.Context, t *api.Task, state api.ContainerState) (err error) {
	if state.Phase == api.ContainerNone {
		return nil
	}
	r.volumes, r.exposed = &state.AnonymousVolumes, state.ExposedPort
	r.files = state.Files
	if state.Phase == api.ContainerExited && state.AnonymousVolumes != "" {
		err = r.agent.Runtime.AdoptVolumes(ctx, t)
		if err != nil && !errors.Is(err, api.ErrRuntimeUnavailable) && ctx.Err() == nil {
			r.agent.Log.Warn("the next task will not get this one's anonymous volumes", "task", r.id, "err", err)
			err = nil
		}
	}
	return err
}

// repeatStatus reports the task's status again if a new view lacks it. A restored or recovered cluster has forgotten
// reports, and the state of an earlier release lacks some facts.
func (r *taskRunner) repeatStatus(t *api.Task) {
	want, _ := r.desired.Get()
	stored, own := t.Status, r.status
	behind := stored.State != own.State || stored.Removed != own.Removed || stored.Fetched != own.Fetched
	sameFacts := stored.AnonymousVolumes == own.AnonymousVolumes && stored.ExposedPort == own.ExposedPort && stored.Listens == own.Listens
	sameFacts = sameFacts && stored.Files == own.Files
	lacksFacts := !own.State.Terminal() && !sameFacts
	if behind && want != r.compared || !behind && lacksFacts {
		r.agent.reports.status(r.id, own)
	}
	r.compared = want
}

// report records a status, and sends it if it differs from the last one.
func (r *taskRunner) report(s api.TaskStatus) {
	s.Fetched, s.FetchError = r.status.Fetched, r.status.FetchError
	if p, _ := r.prefetch.Get(); p.round != 0 {
		s.Fetched, s.FetchError = p.round, p.err
	}
	s.AnonymousVolumes = r.status.AnonymousVolumes // until the container exists, those of the slot's last task
	if r.volumes != nil {
		s.AnonymousVolumes = *r.volumes
	}
	s.Files = r.reportedFiles(s.State)
	s.ExposedPort, s.Restarts, s.Closing = r.exposed, r.status.Restarts, r.status.Closing
	s.AwaitsPeers = s.AwaitsPeers || r.status.AwaitsPeers
	s.OutOfMemory = s.OutOfMemory || r.status.OutOfMemory
	s.Listens = cmp.Or(s.Listens, r.status.Listens)
	next := r.status.Advance(s)
	next.At = r.status.At
	if next == r.status {
		return
	}
	sameNews := next.Message == r.status.Message && next.OutOfMemory == r.status.OutOfMemory && next.Listens == r.status.Listens
	sameNews = sameNews && next.AwaitsPeers == r.status.AwaitsPeers && next.Files == r.status.Files
	if next.Fetched == r.status.Fetched && (sameNews || next.State != r.status.State) {
		next.At = r.agent.Now().UTC().Round(0)
	}
	r.status = next
	r.agent.reports.status(r.id, next)
}

// reportedFiles returns api.TaskStatus.Files for a report. A starting task is still making its files, so they would
// only cause more reports.
func (r *taskRunner) reportedFiles(state api.TaskState) api.VolumeFiles {
	becomesReady := state == api.TaskRunning && r.status.State != api.TaskRunning
	isKnown := r.files != api.VolumeFiles{}
	if becomesReady || state == api.TaskRunning && isKnown {
		return r.files
	}
	return r.status.Files
}
