package api

import (
	"fmt"
	"slices"
	"time"
)

// JobSpec makes a service a job with triggers: it has a task only during a run, and one run at a time.
// Its mode is ModeReplicatedJob. With 0 replicas its schedules are paused.
type JobSpec struct {
	NoManual  bool          `json:"noManual,omitempty"` // users cannot start a run
	Schedules []Schedule    `json:"schedules,omitempty"`
	Timeout   time.Duration `json:"timeout,omitempty"` // of a run's process; 0: none
}

// Schedule starts runs of a job at the times of a crontab expression.
type Schedule struct {
	Cron     string `json:"cron"`
	Timezone string `json:"timezone,omitempty"` // empty: UTC
	// Queue: a time that comes during a run starts another run afterwards. Otherwise the time is skipped.
	Queue bool `json:"queue,omitempty"`
	// SkipMissed: times that passed without a leader are skipped. Otherwise they start one run.
	SkipMissed bool `json:"skipMissed,omitempty"`
}

// Limits of a job.
const (
	MaxSchedules  = 32
	KeptRuns      = 10 // that have ended
	MaxQueuedRuns = 10
)

// JobState is the leader's record of a job. It is a part of the service, so one change both starts a run and
// notes that its time has fired.
type JobState struct {
	Calendar Calendar `json:"calendar,omitzero"`
	Runs     []JobRun `json:"runs,omitempty"` // oldest first
	// Proven is the SpecVersion of the last run that succeeded, and LastSuccess the end of that run.
	Proven      Index     `json:"proven,omitempty"`
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
}

// Calendar says which times of a job's schedules have been dealt with.
type Calendar struct {
	Schedules []Schedule `json:"schedules,omitempty"` // for which Next was computed
	Since     time.Time  `json:"since,omitzero"`      // only later times are due
	Next      time.Time  `json:"next,omitzero"`       // zero: never
	// Fired has the latest series of consecutive times that have fired. They matter if the clock is set back.
	Fired []TimeSpan `json:"fired,omitempty"`
}

// TimeSpan is a period that includes both its ends.
type TimeSpan struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// JobRun is one run of a job. It has at most one task that starts, and is never repeated.
type JobRun struct {
	Number  int        `json:"number"` // from 1
	Trigger JobTrigger `json:"trigger"`
	// For names the run of another job that waits for this one; see RunName.
	For   string   `json:"for,omitempty"`
	State RunState `json:"state"`
	// Ending is the state in which the run will end, once the leader has stopped its task.
	Ending RunState `json:"ending,omitempty"`

	Due       time.Time `json:"due"` // the scheduled time, or the time of the request
	StartedAt time.Time `json:"startedAt,omitzero"`
	EndedAt   time.Time `json:"endedAt,omitzero"`

	Task        TaskID `json:"task,omitempty"`
	SpecVersion Index  `json:"specVersion,omitempty"`
	Node        string `json:"node,omitempty"` // hostname
	ExitCode    int    `json:"exitCode,omitempty"`
	Message     string `json:"message,omitempty"` // why the run has not succeeded
	Skipped     int    `json:"skipped,omitempty"` // scheduled times that started no run because of this one
}

// RunName identifies a run among the runs of all jobs.
func RunName(job *Service, run *JobRun) string {
	return fmt.Sprintf("%s#%d", job.Spec.Name, run.Number)
}

// JobTrigger is the cause of a run.
type JobTrigger string

const (
	TriggerSchedule   JobTrigger = "schedule"
	TriggerManual     JobTrigger = "manual"
	TriggerDependency JobTrigger = "depends_on"
)

// RunState is the progress of a run.
type RunState string

const (
	RunQueued    RunState = "queued"   // waits for an earlier run, or for other jobs
	RunStarting  RunState = "starting" // its task has no node yet
	RunRunning   RunState = "running"
	RunSucceeded RunState = "succeeded"
	RunFailed    RunState = "failed"
	RunStopped   RunState = "stopped" // by a user
)

// Ended reports whether the state is final.
func (s RunState) Ended() bool { return s == RunSucceeded || s == RunFailed || s == RunStopped }

// Current returns the oldest run that has not ended, or nil. The state may be nil.
func (j *JobState) Current() *JobRun {
	if j == nil {
		return nil
	}
	if at := slices.IndexFunc(j.Runs, func(r JobRun) bool { return !r.State.Ended() }); at >= 0 {
		return &j.Runs[at]
	}
	return nil
}

// Last returns the newest run that matches, or nil. The state may be nil.
func (j *JobState) Last(matches func(*JobRun) bool) *JobRun {
	if j == nil {
		return nil
	}
	for i := range slices.Backward(j.Runs) {
		if matches(&j.Runs[i]) {
			return &j.Runs[i]
		}
	}
	return nil
}

// Proven reports whether a run of the job's present version has succeeded.
func (s *Service) Proven() bool {
	return s.Job != nil && (s.Job.Proven == s.SpecVersion || len(s.Done) > 0)
}

// Owed reports whether services depend on a job whose present version has not succeeded yet. If that version has
// run in vain and no run follows, Owed also returns the last run.
func (s *Snapshot) Owed(job *Service) (owed bool, failed *JobRun) {
	if job.Spec.Job == nil || job.Spec.Replicas == 0 || job.Proven() {
		return false, nil
	}
	for _, other := range s.Services {
		if other.Spec.Job != nil || !slices.Contains(other.Spec.DependsOn, Dependency{job.Spec.Name, DependencyCompleted}) {
			continue
		}
		if job.Job.Current() != nil {
			return true, nil
		}
		return true, job.Job.Last(func(r *JobRun) bool { return r.SpecVersion == job.SpecVersion })
	}
	return false, nil
}

// JobRequest names a job by its full name or its ID.
type JobRequest struct {
	Job string `json:"job"`
}

// JobResponse names the runs that a request has queued or is stopping.
type JobResponse struct {
	Job  string `json:"job"` // full name
	Runs []int  `json:"runs"`
}
