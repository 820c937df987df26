package riskcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// glanceTimeout is how long another command waits for a forecast.
const glanceTimeout = 3 * time.Second

// Glance returns the risks of a stack, or of the cluster if stack is "". A risk is no failure, so neither is the lack of
// a forecast: the report is empty if the daemon is a worker, or is slow.
func Glance(ctx context.Context, c *cli.Daemon, stack string) *api.RiskReport {
	client, err := c.Client()
	if err != nil {
		return &api.RiskReport{}
	}
	ctx, cancel := context.WithTimeout(ctx, glanceTimeout)
	defer cancel()
	report, err := rpc.Do(ctx, client, api.CallRisks, &api.RisksRequest{Stack: stack, Glance: true})
	if err != nil {
		return &api.RiskReport{}
	}
	return report
}

// Summary returns one sentence on the cluster's risks, with the command that tells more. It may be "".
func Summary(report *api.RiskReport) string {
	summary := overview.RiskSummary(report)
	if summary == "" || len(report.Risks) == 0 {
		return summary
	}
	return summary + " (see `orch risks`)"
}

// PrintSummary prints the last line of a command.
func PrintSummary(out io.Writer, report *api.RiskReport) {
	if summary := Summary(report); summary != "" {
		fmt.Fprintln(out, "Risks: "+summary)
	}
}

// WatchDeploy is called before a deploy. After its success, tell prints a line if the deploy has left data unprotected
// that was not before.
func WatchDeploy(cmd *cobra.Command, c *cli.Daemon, req *api.DeployRequest) (tell func()) {
	if !slices.ContainsFunc(req.Services, func(s api.ServiceSpec) bool { return len(s.Task.Mounts) > 0 }) {
		return func() {}
	}
	ctx := cmd.Context()
	before := unprotected(Glance(ctx, c, req.Stack))
	return func() {
		if added := lists.Without(unprotected(Glance(ctx, c, req.Stack)), before); len(added) > 0 {
			fmt.Fprintf(cmd.OutOrStdout(), "Risks: only one machine has the data in %s (see `orch risks %s`)\n", plain.Visible(overview.Enumerate(added, "and")), shell.Word(req.Stack))
		}
	}
}

// unprotected returns the volumes that have one copy, and get no second one.
func unprotected(report *api.RiskReport) (volumes []string) {
	for _, r := range overview.OpenRisks(report) {
		if r.Kind == api.RiskDataLoss && !r.Passing {
			volumes = append(volumes, r.Volume)
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}
