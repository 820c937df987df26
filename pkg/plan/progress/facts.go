package progress

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// facts are all that the rules know about a service.
type facts struct {
	api.ServiceStatus

	// View.count sets these.
	isInPlace    bool        // Converged, apart from old tasks that are stopping
	isKept       bool        // a task is not replaced, because no node suits its successor
	isRestarting bool        // a task that a user has restarted has not ended yet
	isOnHold     bool        // the update is paused, or waits for a dependency
	isSteady     bool        // with isOnHold: Converged for tasks of any version
	isHeldAtOne  bool        // with isOnHold: the update adds replicas to a singleton, and they wait for it
	failed       []time.Time // when the tasks were created that count for Failures

	// View.factsOf adds these.
	dependsOn   []api.Dependency
	passesDeps  bool      // the change was made with --no-deps
	wasStopped  bool      // a user has scaled it to 0 since it got its version
	isBlocked   bool      // its next task waits for a dependency
	awaiting    []string  // the services that wait for it to complete; set only if a task runs or has failed for good
	passed      int       // slots without a node that the running update passes; 0 if it waits for one
	noNodeSince time.Time // the newest task without a node could have started then
	restsSince  time.Time // its update has ended, and the last task of its spec has become ready or has completed
	starting    *api.Task // the task of its spec that has a node, and has made no progress for the longest time
	oldStarts   bool      // a task of an earlier spec has a node, and is not ready yet
	deadline    time.Duration
	// provenAt is when the running tasks of a crash loop will have lasted clearly longer than those before them.
	provenAt time.Time
	// These say what is wrong with tasks that have started; nil: nothing.
	exited, unreachable, misplaced *api.OutcomePart
}

// factsOf returns the facts about a service; nil if it does not exist.
func (v *View) factsOf(name string) *facts {
	svc := v.Service(name)
	if svc == nil || v.facts[name] != nil {
		return v.facts[name]
	}
	f := v.count(svc)
	f.dependsOn = svc.Spec.DependsOn
	f.wasStopped = wasStopped(svc)
	f.passesDeps = svc.NoDeps
	f.deadline = svc.Spec.Deadline()
	f.isBlocked = f.Why().Waits() && !v.waits(svc).IsZero()
	if f.Unplaceable {
		f.passed = orchestrator.Passed(svc, v.Tasks(svc))
	}
	v.noteTimes(f, svc)
	v.noteMigration(f, svc)
	v.noteUseless(f, svc)
	if v.facts == nil {
		v.facts = make(map[string]*facts)
	}
	v.facts[name] = f
	return f
}

func wasStopped(svc *api.Service) bool {
	versionSince := svc.CreatedAt
	if svc.Update != nil {
		versionSince = svc.Update.StartedAt
	}
	return svc.Spec.Mode == api.ModeReplicated && svc.Spec.Replicas == 0 && svc.UpdatedAt.After(versionSince)
}

func (v *View) noteTimes(f *facts, svc *api.Service) {
	if svc.Update != nil {
		f.restsSince = svc.Update.EndedAt
	}
	var longestRun time.Duration
	var newestReady time.Time
	for _, t := range v.Tasks(svc) {
		switch {
		case t.IsPending():
			f.noNodeSince = latest(f.noNodeSince, t.CreatedAt, t.NotBefore)
		case t.SpecVersion != svc.SpecVersion:
			f.oldStarts = f.oldStarts || (t.IsActive() && t.ReadySince.IsZero())
		case t.Completed(svc):
			f.restsSince = latest(f.restsSince, t.EndedAt)
		case t.Status.State == api.TaskFailed && !t.ReadySince.IsZero():
			longestRun = max(longestRun, t.EndedAt.Sub(t.ReadySince))
		case !t.IsActive():
		case !t.ReadySince.IsZero():
			newestReady = latest(newestReady, t.WorksSince())
		case f.starting == nil || lastProgress(t).Before(lastProgress(f.starting)):
			f.starting = t
		}
	}
	f.restsSince = latest(f.restsSince, newestReady)
	if f.CrashLoops > 0 {
		f.provenAt = newestReady.Add(2 * longestRun)
	}
}

// lastProgress returns when a task has got its node, or has reached its present state there.
func lastProgress(t *api.Task) time.Time {
	if len(t.History) == 0 {
		return t.CreatedAt
	}
	return t.History[len(t.History)-1].At
}

// noteMigration sets awaiting. A migration that still runs may fail yet, so it has not converged.
func (v *View) noteMigration(f *facts, svc *api.Service) {
	mayComplete := f.isInPlace && f.Running > 0 && svc.Spec.Restart.Condition != api.RestartAny
	if !f.GaveUp && !mayComplete {
		return
	}
	f.awaiting = v.Snap.Awaiting(svc)
	if !f.GaveUp && len(f.awaiting) > 0 && svc.Spec.Job == nil {
		f.Converged = false
		f.isInPlace = false
		f.SetWhy(api.Because("it has not completed yet"))
	}
}

func (v *View) noteUseless(f *facts, svc *api.Service) {
	if f.Completed > 0 && svc.Spec.Published() && len(v.Snap.Awaiting(svc)) == 0 {
		if verdict := f.verdict(svc); verdict.Code == api.ProblemServerExited {
			f.exited = &api.OutcomePart{Why: verdict.Why, Do: verdict.Do}
		}
	}
	mayBeEmptied := svc.Update != nil && differInVolumes(v.Tasks(svc))
	for _, t := range v.Tasks(svc) {
		if t.SpecVersion != svc.SpecVersion || !t.IsWanted() {
			continue
		}
		if t.RefusesClients() {
			f.unreachable = &api.OutcomePart{Why: v.Snap.TaskName(t) + ": " + t.Status.Message, Do: "the task stays, and gets no clients"}
		}
		if misplaced := database.MisplacedIn(t); misplaced != nil && svc.Update == nil { // an update is refused if it causes that
			problem := misplaced.Problem(f.Name)
			f.misplaced = &api.OutcomePart{Why: problem.Why, Do: "to fix that, " + problem.Do}
		}
		if mayBeEmptied {
			f.misplaced = cmp.Or(f.misplaced, v.leftData(svc, t))
		}
	}
}

func (f *facts) verdict(svc *api.Service) overview.Verdict {
	return overview.Judge(&api.ServiceEntry{Service: *svc, Status: f.ServiceStatus}, &overview.Cluster{})
}

// asAdded returns the facts about a service that the cluster runs on behalf of others. These need it to run, and do
// not wait for its update.
func (f *facts) asAdded() *facts {
	added := *f
	added.Converged = f.UpToDate == f.Desired || (f.Update.Running() && f.Running == f.Desired)
	added.isInPlace = added.Converged
	added.isOnHold = false
	added.Update = nil
	added.MonitorLeft = 0
	return &added
}

// inAnyVersion returns the facts without an update that is on hold, for a change that has left the update alone.
func (f *facts) inAnyVersion(aim api.Aim) *facts {
	if !f.isOnHold {
		return f
	}
	steady := *f
	runsAlone := f.isHeldAtOne && f.Failures == 0 // that is all that a repair can reach
	steady.Converged = f.isSteady || (aim == api.AimRepaired && runsAlone)
	steady.isInPlace = steady.Converged
	steady.isBlocked = false
	steady.Update = nil
	steady.UpToDate = f.Running
	return &steady
}

// failuresAfter counts the failed tasks that were created after a time.
func (f *facts) failuresAfter(at time.Time) (n int) {
	for _, created := range f.failed {
		if created.After(at) {
			n++
		}
	}
	return n
}

// overdue says that tasks have not become ready in time.
func (f *facts) overdue() string {
	why := fmt.Sprintf("%d of %d tasks are ready after %v", f.UpToDate, f.Desired, f.deadline)
	if f.Reason != "" {
		why += ": " + f.Reason
	}
	return why
}

// blockers returns the dependencies that are down and block a service's change, also through a chain of migrations.
// isBehindMigration: --no-deps would not free the change.
func (v *View) blockers(name string, depth int) (down []string, isBehindMigration bool) {
	f, svc := v.factsOf(name), v.Service(name)
	if !f.isBlocked || depth > maxMigrationChain {
		return nil, false
	}
	if svc.Update.IsRollback() || !svc.StartsOnce() {
		return nil, false
	}
	for _, d := range f.dependsOn {
		dep := v.factsOf(d.Service)
		switch {
		case d.Condition != api.DependencyCompleted && f.passesDeps:
		case d.Condition != api.DependencyCompleted:
			if dep == nil || dep.verdict(v.Service(d.Service)).Standing == overview.Broken {
				down = append(down, d.Service)
			}
		case dep != nil && !dep.Converged:
			indirect, _ := v.blockers(d.Service, depth+1)
			down = append(down, indirect...)
			isBehindMigration = true
		}
	}
	slices.Sort(down)
	return slices.Compact(down), isBehindMigration
}

// maxMigrationChain is how many migrations in a row blockers follows.
const maxMigrationChain = 4
