// Package whycmd is `orch why`.
package whycmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/api"
)

func NewCommand(c *cli.Daemon) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "why TASK|SERVICE|NODE",
		Short: "Explain where a task runs, or why it does not",
		Long: `Explain where a task runs, or why it does not: why its node was chosen, why other nodes were not,
why it was stopped, and its history. For a service or a node, explain all its tasks.`,
		Example: `  orch why blog_web      # a service with all its tasks
  orch why blog_web.2    # one task
  orch why n3            # tasks on a node, and why other services have none there`,
		Args: cli.ExactArgs(1, "the name or ID of a task, a service or a node"),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := c.Client()
			if err != nil {
				return err
			}
			cmd.SetContext(cli.StaleWithoutLeader(cmd.Context(), client))
			why, err := cli.Call(cmd, c, api.CallWhy, &api.WhyRequest{Name: args[0]})
			if err != nil {
				return err
			}
			switch format {
			case "text":
				printWhy(cmd.OutOrStdout(), why)
				return nil
			case "json":
				return templates.PrintJSON(cmd.OutOrStdout(), why)
			}
			return fmt.Errorf("--format %q: give text or json", format)
		},
	}
	cmd.Flags().StringVar(&format, "format", "text", "text or json")
	return cmd
}

func printWhy(w io.Writer, why *api.Why) {
	fmt.Fprintf(w, "%s %s (%s): %s\n", why.Kind, why.Name, humanize.ShortID(why.ID), why.State)
	printReasons(w, "  ", why, nil)
	for i := range why.Tasks {
		t := &why.Tasks[i]
		fmt.Fprintf(w, "\n  %s (%s): %s\n", t.Name, humanize.ShortID(t.ID), t.State)
		printReasons(w, "    ", t, why.Reasons)
	}
	if len(why.Services) > 0 {
		fmt.Fprintln(w, "\n  without a task here:")
	}
	for _, s := range why.Services {
		reason := "the node is suitable, but the service runs elsewhere or needs no task"
		if s.Reason != "" {
			reason = "the node " + s.Reason
		}
		fmt.Fprintf(w, "    %s: %s\n", s.Service, reason)
	}
}

// printReasons prints each reason once. It leaves out those that the history has, or that end one of the
// reasons that were printed above.
func printReasons(w io.Writer, indent string, why *api.Why, above []string) {
	var printed []string
	for _, r := range why.Reasons {
		inHistory := slices.ContainsFunc(why.History, func(e api.Event) bool { return e.What == r || strings.HasSuffix(e.What, ": "+r) })
		isAbove := slices.ContainsFunc(above, func(a string) bool { return a == r || strings.HasSuffix(a, " "+r) })
		if inHistory || isAbove || slices.Contains(printed, r) {
			continue
		}
		printed = append(printed, r)
		fmt.Fprintf(w, "%s%s\n", indent, humanize.Indented(cli.WithLocalPages(r), indent+"  "))
	}
	printOpinions(w, indent, why)
	for _, e := range why.History {
		fmt.Fprintf(w, "%s  %s  %s\n", indent, e.At.Local().Format("15:04:05.000"), humanize.Indented(withoutExcerpt(e.What, printed), indent+"    "))
	}
}

// printOpinions prints each filter's reason with the nodes that it has refused, and then the other nodes.
func printOpinions(w io.Writer, indent string, why *api.Why) {
	refused := make(map[string][]string) // nodes by reason
	for _, n := range why.Nodes {
		refused[n.Reason] = append(refused[n.Reason], n.Node)
	}
	for _, f := range why.Filters {
		names := ""
		if nodes := refused[f.Reason]; len(nodes) > 0 {
			names = " (" + strings.Join(nodes, ", ") + ")"
		}
		delete(refused, f.Reason)
		fmt.Fprintf(w, "%s%-14s %3d refused: %s%s\n", indent, f.Filter, f.Nodes, f.Reason, names)
	}
	for _, n := range why.Nodes {
		if _, left := refused[n.Reason]; left {
			fmt.Fprintf(w, "%s  node %s %s\n", indent, n.Node, cmp.Or(n.Reason, "is suitable"))
		}
	}
}

// withoutExcerpt shortens an event "STEP: REASON" to its step, if one of the reasons is the complete text.
// A history keeps only the beginning of a long reason.
func withoutExcerpt(event string, reasons []string) string {
	step, excerpt, _ := strings.Cut(event, ": ")
	excerpt, isCut := strings.CutSuffix(excerpt, "...")
	if !isCut {
		excerpt += "\n"
	}
	if slices.ContainsFunc(reasons, func(r string) bool { return strings.HasPrefix(r, excerpt) }) {
		return step
	}
	return event
}
