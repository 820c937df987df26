package jobcmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func newListCommand(c *cli.Daemon) *cobra.Command {
	args := cli.RangeArgs(0, 1, "the name of a stack, or nothing for all stacks")
	return table.NewListCommand("ls [STACK]", "List jobs with their next time and last runs", args, jobTable,
		func(cmd *cobra.Command, _ *table.Flags, args []string) ([]api.ServiceEntry, error) {
			return List(cmd, c, strings.Join(args, ""))
		})
}

var jobTable = table.Table[api.ServiceEntry]{
	Columns: []table.Column[api.ServiceEntry]{
		{Heading: "NAME", Field: "Name", Value: func(j *api.ServiceEntry) any { return j.Spec.Name }},
		{Heading: "SCHEDULE", Field: "Schedule", Value: func(j *api.ServiceEntry) any { return schedule(j.Spec.Job) }, Fit: fit.Rule{Min: 12, CutEnd: true}},
		{Heading: "NEXT", Field: "Next", Value: func(j *api.ServiceEntry) any { return next(j) }},
		{Heading: "LAST RUN", Field: "LastRun", Value: func(j *api.ServiceEntry) any { return lastRun(j) }},
		{Heading: "RECENT RUNS", Field: "RecentRuns", Value: func(j *api.ServiceEntry) any { return tally(runsOf(j)) }, Fit: fit.Rule{Drop: 1}},
	},
	Filters: []filter.Key[api.ServiceEntry]{filter.ByPrefix("name", func(j *api.ServiceEntry) string { return j.Spec.Name })},
}

func schedule(job *api.JobSpec) string {
	texts := lists.Map(job.Schedules, func(s *api.Schedule) string { return strings.TrimSpace(s.Cron + " " + s.Timezone) })
	return cmp.Or(strings.Join(texts, "; "), "none")
}

func next(job *api.ServiceEntry) string {
	switch {
	case job.Spec.Replicas == 0:
		return "paused"
	case job.Job == nil || job.Job.Calendar.Next.IsZero():
		return "-"
	}
	at := job.Job.Calendar.Next
	return fmt.Sprintf("%s (in %s)", at.Local().Format("2006-01-02 15:04 MST"), overview.Duration(time.Until(at)))
}

func lastRun(job *api.ServiceEntry) string {
	if run := job.Job.Current(); run != nil {
		return fmt.Sprintf("%s for %s", run.State, humanize.Age(cmp.Or(run.StartedAt, run.Due)))
	}
	if runs := runsOf(job); len(runs) > 0 {
		return fmt.Sprintf("%s %s ago", runs[0].State, humanize.Age(runs[0].EndedAt))
	}
	return "never"
}

// tally counts runs by state: "9 succeeded, 1 failed".
func tally(runs []api.JobRun) string {
	counts := make(map[api.RunState]int)
	for _, run := range runs {
		counts[run.State]++
	}
	var texts []string
	for _, state := range []api.RunState{api.RunSucceeded, api.RunFailed, api.RunStopped, api.RunQueued} {
		if counts[state] > 0 {
			texts = append(texts, fmt.Sprintf("%d %s", counts[state], state))
		}
	}
	return strings.Join(texts, ", ")
}

func newHistoryCommand(c *cli.Daemon) *cobra.Command {
	return table.NewListCommand("history JOB", "List the last runs of a job", cli.ExactArgs(1, "the name of a job"), runTable,
		func(cmd *cobra.Command, _ *table.Flags, args []string) ([]api.JobRun, error) {
			job, err := named(cmd, c, args[0])
			if err != nil {
				return nil, err
			}
			return runsOf(job), nil
		})
}

var runTable = table.Table[api.JobRun]{
	Columns: []table.Column[api.JobRun]{
		{Heading: "RUN", Field: "Run", Value: func(r *api.JobRun) any { return r.Number }},
		{Heading: "TRIGGER", Field: "Trigger", Value: func(r *api.JobRun) any { return cmp.Or(r.For, string(r.Trigger)) }, Fit: fit.Rule{Drop: 2}},
		{Heading: "DUE", Value: func(r *api.JobRun) any { return humanize.Minute(r.Due) }},
		{Heading: "STATE", Field: "State", Value: func(r *api.JobRun) any { return string(r.State) }},
		{Heading: "TOOK", Field: "Took", Value: func(r *api.JobRun) any { return took(r) }},
		{Heading: "NODE", Field: "Node", Value: func(r *api.JobRun) any { return r.Node }, Fit: fit.Rule{Drop: 1}},
		{Heading: "NOTE", Field: "Note", Value: func(r *api.JobRun) any { return note(r) }, Fit: fit.Rule{Min: 20, CutEnd: true}},
	},
}

func took(run *api.JobRun) string {
	if run.StartedAt.IsZero() {
		return ""
	}
	return overview.Duration(cmp.Or(run.EndedAt, time.Now()).Sub(run.StartedAt))
}

func note(run *api.JobRun) string {
	text := overview.OneLine(run.Message)
	if run.Skipped > 0 {
		text = strings.TrimSuffix(overview.Counted(run.Skipped, "scheduled time")+" skipped meanwhile; "+text, "; ")
	}
	return text
}
