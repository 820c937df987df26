// Package jobcmd is `orch job`.
package jobcmd

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
)

// NewCommand returns `orch job`.
func NewCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewGroup("job", "Run jobs, and see their schedules and runs",
		`Run jobs, and see their schedules and runs. A job is an entry of the top-level key jobs in a compose
file. Name it as STACK_JOB, or as JOB if only one stack has such a job.`,
		newListCommand(c), newRunCommand(c), newHistoryCommand(c), newLogsCommand(c), newStopCommand(c))
}

// List returns the jobs of a stack, or all jobs if stack is empty.
func List(cmd *cobra.Command, c *cli.Daemon, stack string) ([]api.ServiceEntry, error) {
	res, err := cli.Call(cmd, c, api.CallServices, &api.ServicesRequest{Stack: stack})
	return slices.DeleteFunc(res.Services, func(s api.ServiceEntry) bool { return s.Spec.Job == nil }), err
}

// named returns the job with a full name, an ID, or a name in its compose file.
func named(cmd *cobra.Command, c *cli.Daemon, name string) (*api.ServiceEntry, error) {
	jobs, err := List(cmd, c, "")
	if err != nil {
		return nil, err
	}
	if at := slices.IndexFunc(jobs, func(j api.ServiceEntry) bool { return j.Spec.Name == name || string(j.ID) == name }); at >= 0 {
		return &jobs[at], nil
	}
	switch jobs = slices.DeleteFunc(jobs, func(j api.ServiceEntry) bool { return j.Spec.Alias != name }); len(jobs) {
	case 0:
		return nil, fmt.Errorf("no job is called %q (see `orch job ls`)", name)
	case 1:
		return &jobs[0], nil
	}
	return nil, api.SharedName("job", name, lists.Map(jobs, func(j *api.ServiceEntry) string { return j.Spec.Name }))
}

// runsOf returns the kept runs of a job, newest first.
func runsOf(job *api.ServiceEntry) []api.JobRun {
	if job.Job == nil {
		return []api.JobRun{}
	}
	runs := append([]api.JobRun{}, job.Job.Runs...)
	slices.Reverse(runs)
	return runs
}

// runOf returns the run with a number.
func runOf(job *api.ServiceEntry, number int) (*api.JobRun, error) {
	if run := job.Job.Last(func(r *api.JobRun) bool { return r.Number == number }); run != nil {
		return run, nil
	}
	return nil, fmt.Errorf("job %s has no run %d: `orch job history %[1]s` lists the last %[3]d", job.Spec.Name, number, api.KeptRuns)
}

// fetchRun returns the present state of a job's run.
func fetchRun(cmd *cobra.Command, c *cli.Daemon, job string, number int) (*api.JobRun, error) {
	res, err := cli.Call(cmd, c, api.CallServices, &api.ServicesRequest{Services: []string{job}})
	if err != nil {
		return nil, err
	}
	return runOf(&res.Services[0], number)
}
