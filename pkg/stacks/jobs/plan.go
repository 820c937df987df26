package jobs

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// maxMessage limits JobRun.Message, in bytes. The task has the whole message.
const maxMessage = 1000

// plan takes every job a step further. Each job's step is one change, and needs no change of another job.
func plan(snap *api.Snapshot, now time.Time, newID func() string) (changes []api.Change, wake time.Time) {
	all := jobsOf(snap)
	for _, svc := range all {
		j := edit(snap, svc, now)
		switch {
		case svc.Spec.Job == nil:
			j.Job = nil
		case snap.IsRehearsal(): // no run begins
			wake = feature.Sooner(wake, j.follow())
		default:
			wake = feature.Sooner(wake, j.follow())
			j.fire()
			j.serveDependents(all)
			j.start(newID)
			j.forget()
			wake = feature.Sooner(wake, j.Job.Calendar.Next)
		}
		if !reflect.DeepEqual(j.Job, svc.Job) {
			changes = append(changes, api.Change{Service: j.Service})
		}
	}
	return changes, wake
}

// jobsOf returns the services that are jobs or still have a job's state, by name.
func jobsOf(snap *api.Snapshot) (jobs []*api.Service) {
	for _, svc := range snap.Services {
		if svc.Spec.Job != nil || svc.Job != nil {
			jobs = append(jobs, svc)
		}
	}
	slices.SortFunc(jobs, func(a, b *api.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	return jobs
}

// job is a copy of a service whose runs may be changed.
type job struct {
	*api.Service
	snap *api.Snapshot
	now  time.Time
}

func edit(snap *api.Snapshot, svc *api.Service, now time.Time) job {
	next, state := *svc, *cmp.Or(svc.Job, &api.JobState{})
	state.Runs = slices.Clone(state.Runs)
	next.Job = &state
	return job{&next, snap, now.UTC().Round(0)}
}

// follow updates the current run from its task. It returns the run's deadline; zero if there is none.
func (j job) follow() time.Time {
	run := j.Job.Current()
	if run == nil || run.State == api.RunQueued {
		return time.Time{}
	}
	t := j.snap.Tasks[run.Task]
	if t != nil && !t.IsPending() && run.State == api.RunStarting {
		run.State, run.SpecVersion, run.Node = api.RunRunning, t.SpecVersion, find.Hostname(j.snap, t.NodeID)
	}
	switch {
	case run.Ending != "" && (t == nil || !t.IsLive()):
		j.end(run, run.Ending, run.Message)
	case run.Ending != "":
	case t == nil && run.State == api.RunRunning:
		j.end(run, api.RunFailed, "node "+run.Node+" was removed")
	case t != nil && t.Status.State == api.TaskComplete:
		j.end(run, api.RunSucceeded, "")
	case t != nil && !t.IsLive():
		run.ExitCode = t.Status.ExitCode
		j.end(run, api.RunFailed, cmp.Or(t.Status.Message, t.Reason, string(t.Status.State)))
	default:
		deadline, why := j.deadline(run, t)
		if deadline.IsZero() || j.now.Before(deadline) {
			return deadline
		}
		run.Ending, run.Message = api.RunFailed, why
	}
	return time.Time{}
}

// deadline returns when a run fails, and why. It prefers the times of the task, which may be nil: the leader
// corrects them when the clock jumps.
func (j job) deadline(run *api.JobRun, t *api.Task) (_ time.Time, why string) {
	late := fmt.Sprintf("it did not start within %v", j.Spec.Deadline())
	switch timeout := j.Spec.Job.Timeout; {
	case t == nil:
		return run.StartedAt.Add(j.Spec.Deadline()), late
	case t.IsPending():
		return t.CreatedAt.Add(j.Spec.Deadline()), late + ": " + t.Reason
	case t.AwaitsStart():
		return t.CreatedAt.Add(j.Spec.Deadline()), late + " on node " + run.Node
	case timeout > 0:
		return cmp.Or(t.ReadySince, t.CreatedAt).Add(timeout), fmt.Sprintf("it took longer than its timeout of %v", timeout)
	}
	return time.Time{}, ""
}

func (j job) end(run *api.JobRun, state api.RunState, message string) {
	run.State, run.Ending, run.EndedAt = state, "", j.now
	run.Message = api.Shortened(message, maxMessage)
	if state == api.RunSucceeded {
		j.Job.Proven, j.Job.LastSuccess = run.SpecVersion, j.now
	}
}

// fire queues a run if a scheduled time has come.
func (j job) fire() {
	schedules := j.Spec.Job.Schedules
	if j.Spec.Replicas == 0 {
		schedules = nil
	}
	var f fire
	if j.Job.Calendar, f = advance(j.Job.Calendar, schedules, j.now); f.due.IsZero() {
		return
	}
	if current := j.Job.Current(); current != nil && (!f.queue || j.full()) {
		current.Skipped++
		return
	}
	j.queue(api.JobRun{Trigger: api.TriggerSchedule, Due: f.due})
}

// full reports whether the queue has no room.
func (j job) full() bool {
	return j.count(func(s api.RunState) bool { return s == api.RunQueued }) >= api.MaxQueuedRuns
}

func (j job) count(is func(api.RunState) bool) (n int) {
	for _, run := range j.Job.Runs {
		if is(run.State) {
			n++
		}
	}
	return n
}

// queue adds a run, and returns its number.
func (j job) queue(run api.JobRun) int {
	run.Number, run.State = 1, api.RunQueued
	if n := len(j.Job.Runs); n > 0 {
		run.Number = j.Job.Runs[n-1].Number + 1
	}
	j.Job.Runs = append(j.Job.Runs, run)
	return run.Number
}

// serveDependents queues the runs that others wait for: one for each version of the job if services depend on it,
// and one for each run of a job that depends on it.
func (j job) serveDependents(jobs []*api.Service) {
	if owed, failed := j.snap.Owed(j.Service); owed && failed == nil && j.Job.Current() == nil {
		j.queue(api.JobRun{Trigger: api.TriggerDependency, Due: j.now})
	}
	for _, other := range jobs {
		run := other.Job.Current()
		if run != nil && run.State == api.RunQueued && needs(other, j.Service) && runFor(j.Service, other, run) == nil && !j.full() {
			j.queue(api.JobRun{Trigger: api.TriggerDependency, For: api.RunName(other, run), Due: j.now})
		}
	}
}

// needs reports whether each run of a job waits for a run of dependency. A paused job satisfies all dependencies.
func needs(job, dependency *api.Service) bool {
	return dependency.Spec.Job != nil && dependency.Spec.Replicas > 0 &&
		slices.ContainsFunc(job.Spec.DependsOn, func(d api.Dependency) bool { return d.Service == dependency.Spec.Name })
}

// runFor returns the run of dependency that prepares a run of job, or nil.
func runFor(dependency, job *api.Service, run *api.JobRun) *api.JobRun {
	return dependency.Job.Last(func(r *api.JobRun) bool { return r.For == api.RunName(job, run) })
}

// start starts the first queued run, once the jobs that it depends on have succeeded.
func (j job) start(newID func() string) {
	run := j.Job.Current()
	if run == nil || run.State != api.RunQueued {
		return
	}
	for _, d := range j.Spec.DependsOn {
		dependency := j.snap.ServiceByName(d.Service)
		if dependency == nil || !needs(j.Service, dependency) {
			continue // the scheduler waits for services
		}
		switch before := runFor(dependency, j.Service, run); {
		case before == nil || !before.State.Ended():
			return
		case before.State != api.RunSucceeded:
			run.SpecVersion = j.SpecVersion
			j.end(run, api.RunFailed, fmt.Sprintf("it depends on %s, whose run %d has not succeeded", d.Service, before.Number))
			return
		}
	}
	run.State, run.Task, run.StartedAt, run.SpecVersion = api.RunStarting, api.TaskID(newID()), j.now, j.SpecVersion
}

// forget drops the oldest runs that have ended.
func (j job) forget() {
	surplus := j.count(api.RunState.Ended) - api.KeptRuns
	j.Job.Runs = slices.DeleteFunc(j.Job.Runs, func(run api.JobRun) bool {
		drop := surplus > 0 && run.State.Ended()
		if drop {
			surplus--
		}
		return drop
	})
}
