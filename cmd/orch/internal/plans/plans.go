// Package plans asks the leader what a request would change, and prints the answer for --plan.
package plans

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// Show asks the leader for the plan of a request, and shows it. amend adds what only the command knows.
func Show(cmd *cobra.Command, c *cli.Daemon, p *cli.Plan, req *api.PlanRequest, amend ...func(*api.Plan)) error {
	plan, err := cli.Call(cmd, c, api.CallPlan, req)
	if err != nil {
		return err
	}
	for _, do := range amend {
		do(plan)
	}
	Report(cmd, p, plan)
	return nil
}

// Confirm returns the plan of a request. If the request would be refused, it returns that error, or asks the user.
// It is for a command that does something before it sends its request.
func Confirm(cmd *cobra.Command, c *cli.Daemon, req *api.PlanRequest) (*api.Plan, error) {
	plan, err := cli.Call(cmd, c, api.CallPlan, req)
	if err != nil {
		return nil, err
	}
	return plan, cli.AskToAccept(cmd, plan.Refused())
}

// Report stores the leader's plan in p, and prints its text.
func Report(cmd *cobra.Command, p *cli.Plan, plan *api.Plan) {
	p.Plan = *plan
	p.Changes = p.Changes || len(plan.Objects) > 0
	for _, s := range plan.Services {
		switch {
		case dependsOnBuild(s, plan.Services):
			p.Unknown = append(p.Unknown, s.Name)
		case s.Action != api.ActionUnchanged:
			p.Changes = true
		}
	}
	if p.JSON() {
		return
	}
	Print(cmd.OutOrStdout(), plan, p.Unknown)
	cli.PrintWarnings(cmd, plan.OtherWarnings())
	if plan.Refusal != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "\nWithout --plan, the command would be refused:", cli.WithLocalPages(plan.Refusal))
	}
	fmt.Fprintln(cmd.OutOrStdout(), "\nThis is a plan: nothing was changed.")
}

// dependsOnBuild reports whether a service changes only by images that are not built yet. The leader assumes that
// they are new. A step of pre_start that is merely repeated follows its service, which is one of all.
func dependsOnBuild(s api.PlannedService, all []api.PlannedService) bool {
	if s.Action != api.ActionUpdated || len(s.Fields) == 0 {
		return false
	}
	owner := slices.IndexFunc(all, func(o api.PlannedService) bool { return api.IsStepName(s.Name, o.Name) })
	if owner >= 0 && len(s.Fields) == 1 && s.Fields[0].Field == change.FieldForced {
		return dependsOnBuild(all[owner], all)
	}
	return !slices.ContainsFunc(s.Fields, func(f api.FieldChange) bool { return f.To != change.Unbuilt.ID })
}

// Print prints changes and their consequences. unknown names the services that depend on a build.
func Print(out io.Writer, plan *api.Plan, unknown []string) {
	for _, s := range plan.Services {
		if slices.Contains(unknown, s.Name) {
			fmt.Fprintf(out, "%s: unknown (updated only if the build gives a new image)\n", s.Name)
			continue
		}
		fmt.Fprintf(out, "%s: %s\n", s.Name, WithNote(string(s.Action), s.Note))
		PrintFields(out, s.Fields)
	}
	PrintObjects(out, plan.Objects)
	sections := overview.Consequences(&plan.Consequences)
	if len(unknown) > 0 && len(sections) > 0 {
		fmt.Fprintln(out, "\nThe rest assumes that each build gives a new image.")
	}
	for _, s := range sections {
		fmt.Fprintf(out, "\n%s:\n  %s\n", s.Title, strings.Join(s.Lines, "\n  "))
	}
}

func PrintObjects(out io.Writer, objects []api.PlannedObject) {
	for _, o := range objects {
		fmt.Fprintf(out, "%s %s: %s\n", o.Kind, o.Name, o.Action)
		PrintFields(out, o.Fields)
	}
}

func PrintFields(out io.Writer, fields []api.FieldChange) {
	for _, f := range fields {
		fmt.Fprintf(out, "  %s\n", humanize.Indented(f.Field+": "+overview.FieldChange(f), "    "))
	}
}

// WithNote returns what a command does to a service, in one line.
func WithNote(action, note string) string {
	if note == "" {
		return action
	}
	return action + "; " + note
}
