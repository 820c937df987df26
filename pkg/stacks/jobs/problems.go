package jobs

import (
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// patience is the least time after which a run that blocks its schedule seems to hang.
const patience = time.Hour

// problems returns the jobs that have failed since their last success, and the jobs that seem to hang.
// A paused job is no problem.
func problems(snap *api.Snapshot, now time.Time) (found []api.Problem) {
	for _, svc := range jobsOf(snap) {
		if svc.Spec.Job == nil || svc.Spec.Replicas == 0 {
			continue
		}
		if p := problem(svc, now); p.Code != "" {
			found = append(found, p)
		}
	}
	return found
}

func problem(svc *api.Service, now time.Time) api.Problem {
	name := svc.Spec.Name
	of := func(code api.ProblemCode, run int, why, do string) api.Problem {
		return api.Problem{Kind: api.KindService, Name: name, Code: code, Run: run, Why: why, Do: do}
	}
	if _, err := parse(svc.Spec.Job.Schedules); err != nil {
		return of(api.ProblemJobSchedule, 0, "the job's schedule does not work on this manager: "+err.Error(), "upgrade the manager's time zone data")
	}
	if run := svc.Job.Current(); run != nil && run.State == api.RunRunning && run.Skipped > 0 && svc.Spec.Job.Timeout == 0 {
		limit := patience
		if good := svc.Job.Last(func(r *api.JobRun) bool { return r.State == api.RunSucceeded }); good != nil {
			limit = max(limit, 2*good.EndedAt.Sub(good.StartedAt))
		}
		if lasts := now.Sub(run.StartedAt); lasts > limit {
			return of(api.ProblemJobHangs, 0, fmt.Sprintf("run %d of the job has not ended after %s, and blocks the schedule", run.Number, overview.Duration(lasts)),
				fmt.Sprintf("see `orch job logs %s`. `orch job stop %[1]s` ends the run, and x-orch.timeout limits later runs", shell.Word(name)))
		}
	}
	last := svc.Job.Last(func(r *api.JobRun) bool { return r.State == api.RunSucceeded || r.State == api.RunFailed })
	if last == nil || last.State == api.RunSucceeded {
		return api.Problem{}
	}
	remedy := fmt.Sprintf("a run succeeds: `orch job run %s`", shell.Word(name))
	if svc.Spec.Job.NoManual {
		remedy = fmt.Sprintf("its next run succeeds, or you pause it: `orch service scale %s=0`", shell.Word(name))
	}
	return of(api.ProblemJobFailed, last.Number, fmt.Sprintf("run %d of the job has failed: %s", last.Number, overview.FirstLine(last.Message)),
		fmt.Sprintf("see `orch job logs %s %d`, and fix the cause. The job is broken until %s", shell.Word(name), last.Number, remedy))
}
