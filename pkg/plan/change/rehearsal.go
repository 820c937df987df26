package change

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// rehearsalBudget limits the time of a rehearsal to about a second. Each round costs as much as the rehearsed
// state has tasks and services, plus roundCost.
const (
	rehearsalBudget = 200_000
	roundCost       = 20
)

// rehearsal runs the leader's planners on a copy of the state, with nodes that do at once what they are
// told, until nothing happens any more.
type rehearsal struct {
	before  *api.Snapshot // without the changes
	snap    *api.Snapshot
	now     time.Time
	planner reconcile.Planner
	tasks   int // created so far
	// cannotStart reports whether a task stays assigned. It may be nil.
	cannotStart func(*api.Task) bool
	// part is nil if the whole state is rehearsed. void is set, and the rehearsal ends, once the part is not enough.
	part *part
	void bool

	// migrating has the migrations from before the changes, until they may end. waits says what has waited for them.
	migrating []*api.Task
	waits     []migrationWait

	events  []event
	gaps    map[api.ServiceID]bool // services that had a serving task, and then none
	serving map[api.ServiceID]bool // services that have one now
	partial bool                   // the budget has run out
}

// event is the start or the stop of a task.
type event struct {
	round int
	verb  api.StepVerb
	task  *api.Task // just before
}

func newRehearsal(in Input, changes []api.Change) *rehearsal {
	return &rehearsal{
		before: in.Snapshot, snap: store.After(in.Snapshot, changes), now: in.Now, planner: reconcile.Planner{Steps: in.Steps},
		gaps: map[api.ServiceID]bool{}, serving: ServingIn(in.Snapshot), migrating: runningMigrations(in.Snapshot),
	}
}

// rehearsed returns the rehearsal of the plan, which is made once. Call it only when the changes are final.
func (p *Plan) rehearsed() *rehearsal {
	if p.rehearsal == nil {
		p.rehearsal = p.rehearse()
	}
	return p.rehearsal
}

// rehearse follows the plan's changes in the part of the state that they can affect.
func (p *Plan) rehearse() *rehearsal {
	if part := p.part(); part != nil {
		in := p.in
		in.Snapshot = part.snap
		r := newRehearsal(in, p.Changes)
		r.part, r.planner.Scheduler.Bystanders = part, part.bystanders
		r.void = part.needsWhole(r, nil)
		if r.run(); !r.void {
			return r
		}
	}
	return rehearse(p.in, p.Changes)
}

// rehearse commits the changes to a copy of the state, and follows what happens.
func rehearse(in Input, changes []api.Change) *rehearsal {
	r := newRehearsal(in, changes)
	r.run()
	return r
}

// run follows the state until nothing happens any more, or the budget has run out.
func (r *rehearsal) run() {
	for round, spent := 0, 0; spent < rehearsalBudget; round++ {
		if r.void {
			return
		}
		spent += len(r.snap.Tasks) + len(r.snap.Services) + roundCost
		before := r.snap
		r.lead()
		r.obey(round)
		if r.snap != before || r.endMigrations() || r.endWaitsForClients() {
			continue
		}
		wake := orchestrator.NextWake(r.snap, r.now)
		if wake.IsZero() {
			return
		}
		r.now = wake
	}
	r.partial = true
}

// endWaitsForClients lets the updates go on that await clients, and reports whether there are any.
func (r *rehearsal) endWaitsForClients() bool {
	var changes []api.Change
	for _, svc := range r.snap.Services {
		if svc.Update.Running() && svc.Update.AwaitsClients {
			next, update := *svc, *svc.Update
			update.AwaitsClients = false
			next.Update = &update
			changes = append(changes, api.Change{Service: &next})
		}
	}
	if len(changes) == 0 {
		return false
	}
	r.snap = store.After(r.snap, changes)
	return true
}

// lead takes a step of the leader.
func (r *rehearsal) lead() {
	planned := r.planner.Plan(orchestrator.Input{
		Snapshot: r.snap, Now: r.now, Acked: r.snap.Index,
		Fenced: func(api.NodeID) bool { return true },
		NewID:  r.newTaskID,
	})
	r.snap = store.After(r.snap, planned.Changes)
	r.void = r.part != nil && r.part.needsWhole(r, planned.Changes)
	serving := ServingIn(r.snap)
	for id := range r.serving {
		r.gaps[id] = r.gaps[id] || !serving[id]
	}
	r.serving = serving
}

// newTaskID skips the IDs of an earlier rehearsal.
func (r *rehearsal) newTaskID() api.TaskID {
	for {
		r.tasks++
		if id := api.TaskID(fmt.Sprintf("planned%08d", r.tasks)); r.snap.Tasks[id] == nil {
			return id
		}
	}
}

// ServingIn returns the services with a task that gets new connections.
func ServingIn(snap *api.Snapshot) map[api.ServiceID]bool {
	serving := make(map[api.ServiceID]bool)
	for _, t := range snap.Tasks {
		if t.Serves() {
			serving[t.ServiceID] = true
		}
	}
	return serving
}

// obey has the nodes do what the leader wants, and report it.
func (r *rehearsal) obey(round int) {
	reports := append(volume.ObeyMirrors(r.snap, r.now), volume.ObeyImports(r.snap)...)
	for _, t := range r.snap.Tasks {
		node := r.snap.Nodes[t.NodeID]
		if node == nil || node.State != api.NodeReady || node.Info.EngineSilent || t.IsPending() || volume.AwaitsMirror(r.snap, t) {
			continue
		}
		if t.Absent() {
			reports = api.Merge(reports, orchestrator.Returned(r.snap, t, t.BeforeAbsence(), r.now))
			continue
		}
		status := r.report(t)
		switch was := t.Status.State; {
		case status == t.Status:
			continue
		case r.scheduled(t): // no consequence of the edit
		case status.State == api.TaskShutdown && !was.Terminal():
			r.events = append(r.events, event{round, api.StepStop, t})
		case was == api.TaskAssigned:
			r.events = append(r.events, event{round, api.StepStart, t})
		}
		next := *t
		next.Status = status
		reports = append(reports, api.Change{Task: &next})
	}
	r.snap = store.After(r.snap, reports)
}

// scheduled reports whether a task belongs to a run that a schedule has started.
func (r *rehearsal) scheduled(t *api.Task) bool {
	svc := r.snap.Services[t.ServiceID]
	return svc != nil && svc.Job.Last(func(run *api.JobRun) bool { return run.Task == t.ID && run.Trigger == api.TriggerSchedule }) != nil
}

// report returns the next status of a task that works.
func (r *rehearsal) report(t *api.Task) api.TaskStatus {
	status := t.Status
	switch {
	case status.State.Terminal():
		status.Removed, status.Kept = true, status.Kept && r.snap.Services[t.ServiceID] != nil
	case t.Desired == api.DesiredStop || t.Desired == api.DesiredRemove:
		status.State, status.Removed = api.TaskShutdown, true
	case status.State == api.TaskAssigned && r.cannotStart != nil && r.cannotStart(t):
	case r.stillMigrates(t):
	case t.IsWanted() && r.completes(t):
		status.State, status.Removed = api.TaskComplete, true
	default:
		status.State = api.TaskRunning
		if t.Fetch != nil {
			status.Fetched, status.FetchError = t.Fetch.Round, ""
		}
	}
	return status
}

func (r *rehearsal) completes(t *api.Task) bool {
	svc := r.snap.Services[t.ServiceID]
	return t.Migration || (svc != nil && Completes(r.snap, svc))
}

// Completes reports whether a service's tasks are meant to end: it is a job, or another service waits for its end.
func Completes(snap *api.Snapshot, svc *api.Service) bool {
	if svc.Spec.Mode.Job() {
		return true
	}
	if svc.Spec.Restart.Condition == api.RestartAny {
		return false
	}
	awaited := api.Dependency{Service: svc.Spec.Name, Condition: api.DependencyCompleted}
	for _, other := range snap.Services {
		if slices.Contains(other.Spec.DependsOn, awaited) {
			return true
		}
	}
	return false
}
