package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// planFlags are the flags of commands that can show what they would do.
type planFlags struct {
	only   bool
	format string
}

func (p *planFlags) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.only, "plan", false, "show what would change and what would follow, and change nothing")
	cmd.Flags().BoolVar(&p.only, "dry-run", false, "same as --plan: the name of the flag in docker compose")
	cmd.Flags().StringVar(&p.format, "format", "", "with --plan: text or json")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		switch {
		case p.format != "" && !p.only:
			return errors.New("--format is the format of a plan: add --plan, or leave it out")
		case p.format != "" && p.format != "text" && p.format != "json":
			return fmt.Errorf("--format %q: give text or json", p.format)
		}
		return nil
	}
}

// show prints the plan of a request. amend adds what only the command knows.
func (p *planFlags) show(cmd *cobra.Command, c *cli.Daemon, req *api.PlanRequest, amend ...func(*api.Plan)) error {
	plan, err := cli.Call(cmd, c, api.CallPlan, req)
	if errors.Is(err, rpc.ErrUnknownProcedure) {
		return errors.New("nothing was changed: the leader runs an older version of orch, without --plan; upgrade all managers")
	}
	if err != nil {
		return err
	}
	for _, change := range amend {
		change(plan)
	}
	return p.print(cmd, plan)
}

func (p *planFlags) print(cmd *cobra.Command, plan *api.Plan) error {
	if p.format == "json" {
		return templates.PrintJSON(cmd.OutOrStdout(), plan)
	}
	printPlan(cmd.OutOrStdout(), plan)
	cli.PrintWarnings(cmd, plan.Warnings)
	fmt.Fprintln(cmd.OutOrStdout(), "\nThis is a plan: nothing was changed.")
	return nil
}

func printPlan(out io.Writer, plan *api.Plan) {
	for _, s := range plan.Services {
		fmt.Fprintf(out, "%s: %s\n", s.Name, s.Action)
		printFields(out, s.Fields)
	}
	for _, o := range plan.Objects {
		fmt.Fprintf(out, "%s %s: %s\n", o.Kind, o.Name, o.Action)
		printFields(out, o.Fields)
	}
	for _, s := range overview.Consequences(&plan.Consequences) {
		fmt.Fprintf(out, "\n%s:\n  %s\n", s.Title, strings.Join(s.Lines, "\n  "))
	}
}

func linesOf[T any](list []T, line func(T) string) (lines []string) {
	for _, one := range list {
		lines = append(lines, line(one))
	}
	return lines
}

func printFields(out io.Writer, fields []api.FieldChange) {
	for _, f := range fields {
		fmt.Fprintf(out, "  %s\n", humanize.Indented(f.Field+": "+overview.FieldChange(f), "    "))
	}
}
