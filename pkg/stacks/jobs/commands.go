package jobs

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

func serve(mux *rpc.Mux, m *feature.Manager) {
	rpc.Serve(mux, api.CallRunJob, command(m, job.request))
	rpc.Serve(mux, api.CallStopJob, command(m, job.stop))
}

// command returns a procedure that commits what do changes in a job's runs.
func command(m *feature.Manager, do func(job) ([]int, error)) func(context.Context, *api.JobRequest) (*api.JobResponse, error) {
	return func(ctx context.Context, req *api.JobRequest) (*api.JobResponse, error) {
		return feature.Respond(ctx, m, func(snap *api.Snapshot) ([]api.Change, *api.JobResponse, error) {
			svc, err := named(snap, req.Job)
			if err != nil {
				return nil, nil, err
			}
			j := edit(snap, svc, m.Now())
			runs, err := do(j)
			return []api.Change{{Service: j.Service}}, &api.JobResponse{Job: svc.Spec.Name, Runs: runs}, err
		})
	}
}

func named(snap *api.Snapshot, ref string) (*api.Service, error) {
	svc, err := find.Service(snap, ref)
	if err == nil && svc.Spec.Job == nil {
		err = api.Errorf(api.CodeInvalid, "%s is a service, not a job with triggers: see `orch job ls`", svc.Spec.Name)
	}
	return svc, err
}

// request queues a run for a user.
func (j job) request() ([]int, error) {
	if err := j.snap.RefuseInRehearsal("runs no job"); err != nil {
		return nil, err
	}
	switch {
	case j.Spec.Job.NoManual:
		return nil, api.Errorf(api.CodeConflict, "job %s has `manual: false`: to run it by hand, remove that line from its triggers and deploy", j.Spec.Name)
	case j.full():
		return nil, api.Errorf(api.CodeConflict, "job %s has %d queued runs already: wait, or end them with `orch job stop %[1]s`", j.Spec.Name, api.MaxQueuedRuns)
	}
	return []int{j.queue(api.JobRun{Trigger: api.TriggerManual, Due: j.now})}, nil
}

// stop ends the current run and the queued runs.
func (j job) stop() (stopped []int, _ error) {
	const why = "stopped by a user"
	for i := range j.Job.Runs {
		switch run := &j.Job.Runs[i]; {
		case run.State.Ended():
			continue
		case run.State == api.RunQueued:
			run.SpecVersion = j.SpecVersion
			j.end(run, api.RunStopped, why)
		case run.Ending == "":
			run.Ending, run.Message = api.RunStopped, why
		}
		stopped = append(stopped, j.Job.Runs[i].Number)
	}
	return stopped, nil
}
