package jobcmd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/logs"
	"github.com/orch-dev/orch/cmd/orch/internal/retry"
	"github.com/orch-dev/orch/pkg/api"
)

func newRunCommand(c *cli.Daemon) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use:   "run JOB",
		Short: "Run a job now, and wait for its end",
		Long: `Run a job now, print its output, and exit with its exit code. If the job is running, the new run
waits for its turn. The run goes on if you interrupt this command; orch job stop ends it.`,
		Example: "  orch job run shop_report",
		Args:    cli.ExactArgs(1, "the name of a job"),
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := call(cmd, c, api.CallRunJob, args[0])
			if err != nil {
				return err
			}
			if detach {
				fmt.Fprintf(cmd.OutOrStdout(), "%s: run %d is queued\n", res.Job, res.Runs[0])
				return nil
			}
			return watcher{cmd, c, res.Job, res.Runs[0]}.attend()
		},
	}
	cli.DefineWait(cmd, &detach)
	return cmd
}

func newStopCommand(c *cli.Daemon) *cobra.Command {
	return cli.WithTimeout(cli.NewEachCommand("stop JOB...", "Stop the current and queued runs of jobs; their schedules go on", "names of jobs", func(cmd *cobra.Command, name string) (string, error) {
		res, err := call(cmd, c, api.CallStopJob, name)
		if err != nil {
			return "", err
		}
		for _, number := range res.Runs {
			if _, err := (watcher{cmd, c, res.Job, number}).end(); err != nil {
				return "", err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s: run %d has ended\n", res.Job, number)
		}
		if len(res.Runs) == 0 {
			return res.Job + " is not running", nil
		}
		return "", nil
	}))
}

func call(cmd *cobra.Command, c *cli.Daemon, procedure api.UnaryCall[api.JobRequest, api.JobResponse], name string) (*api.JobResponse, error) {
	job, err := named(cmd, c, name)
	if err != nil {
		return nil, err
	}
	return cli.Call(cmd, c, procedure, &api.JobRequest{Job: job.Spec.Name})
}

func newLogsCommand(c *cli.Daemon) *cobra.Command {
	l := &logs.Flags{}
	cmd := &cobra.Command{
		Use:     "logs JOB [RUN]",
		Short:   "Fetch the output of a job's run",
		Long:    "Fetch the output of a job's latest run, or of the run with a number from orch job history.\norch service logs shows all kept runs.\n\n" + logs.Help,
		Example: "  orch job logs --follow shop_report\n  orch job logs shop_report 41",
		Args:    cli.RangeArgs(1, 2, "the name of a job, and optionally the number of a run"),
		RunE: func(cmd *cobra.Command, args []string) error {
			job, err := named(cmd, c, args[0])
			if err != nil {
				return err
			}
			run, err := chosenRun(job, args[1:])
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "%s: run %d of %s, %s\n", job.Spec.Name, run.Number, humanize.Minute(run.Due), outcome(run))
			w := watcher{cmd, c, job.Spec.Name, run.Number}
			return w.print(l, cmd.Flag("follow").Value.String() == "true")
		},
	}
	l.Define(cmd)
	cmd.Flag("follow").Usage = "follow log output until the run ends"
	return cmd
}

// chosenRun returns the run that an optional argument names. The default is the latest run that has begun.
func chosenRun(job *api.ServiceEntry, args []string) (*api.JobRun, error) {
	if len(args) > 0 {
		number, err := strconv.Atoi(args[0])
		if err != nil {
			return nil, fmt.Errorf("%q is not the number of a run (see `orch job history %s`)", args[0], job.Spec.Name)
		}
		return runOf(job, number)
	}
	if run := job.Job.Last(func(r *api.JobRun) bool { return r.State != api.RunQueued }); run != nil {
		return run, nil
	}
	return nil, fmt.Errorf("job %s has not run yet (see `orch job ls`)", job.Spec.Name)
}

func outcome(run *api.JobRun) string {
	if run.State == api.RunFailed {
		return "failed: " + humanize.FirstLine(run.Message)
	}
	return string(run.State)
}

// watcher follows one run.
type watcher struct {
	cmd    *cobra.Command
	daemon *cli.Daemon
	job    string
	number int
}

// attend prints the run's output, and returns its failure with its exit code.
func (w watcher) attend() error {
	if err := w.print(logs.Following(), true); err != nil {
		cli.PrintWarnings(w.cmd, []error{err}) // the outcome matters more
	}
	run, err := w.end()
	if err != nil {
		return err
	}
	text := fmt.Sprintf("%s: run %d %s", w.job, w.number, outcome(run))
	if run.State != api.RunSucceeded {
		return cli.Failure{Err: errors.New(text), Status: max(run.ExitCode, 1)}
	}
	fmt.Fprintln(w.cmd.ErrOrStderr(), text, "after", took(run))
	return nil
}

// end waits for the run's end.
func (w watcher) end() (*api.JobRun, error) {
	return w.await(func(run *api.JobRun) (bool, error) { return run.State.Ended(), nil })
}

// await polls the run until it is as wanted. It tolerates that no leader answers for a while.
func (w watcher) await(wanted func(*api.JobRun) (bool, error)) (run *api.JobRun, _ error) {
	err := cli.Follow(w.cmd, func() (_ string, done bool, err error) {
		if run, err = fetchRun(w.cmd, w.daemon, w.job, w.number); err == nil {
			done, err = wanted(run)
		}
		return "", done, err
	})
	return run, err
}

// print prints the run's output. With wait, it first waits for the run's container, and says why.
func (w watcher) print(l *logs.Flags, wait bool) error {
	hasOutput, said, begin := false, "", time.Now()
	run, err := w.await(func(run *api.JobRun) (bool, error) {
		res, err := cli.Call(w.cmd, w.daemon, api.CallTasks, &api.TasksRequest{Service: w.job})
		why := ""
		if at := slices.IndexFunc(res.Tasks, func(t api.TaskEntry) bool { return t.ID == run.Task }); at >= 0 {
			t := &res.Tasks[at]
			if hasOutput = t.Status.ContainerID != ""; t.IsPending() {
				why = t.Reason
			}
		} else if run.State == api.RunQueued && time.Since(begin) > time.Second {
			why = "queued behind other runs"
		}
		if wait && why != "" && why != said {
			fmt.Fprintf(w.cmd.ErrOrStderr(), "%s: run %d: %s\n", w.job, w.number, humanize.FirstLine(why))
			said = why
		}
		return hasOutput || run.State.Ended() || !wait, err
	})
	if err != nil || !hasOutput {
		return retry.UnlessInterrupted(w.cmd.Context(), err)
	}
	return logs.Print(w.cmd, w.daemon, l, api.CallServiceLogs, func(options api.LogOptions) *api.ServiceLogsRequest {
		return &api.ServiceLogsRequest{Service: string(run.Task), Options: options}
	})
}
