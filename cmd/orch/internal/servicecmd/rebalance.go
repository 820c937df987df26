package servicecmd

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func NewRebalanceCommand(c *cli.Daemon) *cobra.Command {
	var plan cli.Plan
	var detach, singles bool
	l := &table.Flags{}
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Spread services evenly over the nodes",
		Long: `Spread services evenly over the nodes. The cluster also does this by itself when a node joins or
returns. Each service moves one task at a time, which stops once its replacement runs. Tasks only
move from nodes that run at least two more of them than the target. Tasks with local volumes,
singletons, jobs and global services do not move.

With --singles, services with one replica move too, to the nodes with the fewest tasks. They must
have the update order start-first, and no writable mount.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := cli.Call(cmd, c, api.CallRebalance, &api.RebalanceRequest{Plan: plan.Only, Singles: singles})
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			if plan.Only {
				plan.Changes = len(res.Moves) > 0
				return table.Print(out, l, moveTable, res.Moves)
			}
			if len(res.Moves) == 0 {
				fmt.Fprintln(out, "all services are even, as far as their tasks can move")
				fmt.Fprintln(out, "--singles moves the single replicas that have order: start-first and no writable mount")
				return nil
			}
			for _, m := range res.Moves {
				fmt.Fprintf(out, "%s: %s -> %s\n", m.Task, m.From, m.To)
			}
			if detach {
				return nil
			}
			if err := awaitBalance(cmd, c); err != nil || !singles {
				return err
			}
			return checkMoved(cmd, c, res.Moves)
		},
	}
	cmd.Flags().BoolVar(&singles, "singles", false, "also move single replicas that are start-first and have no writable mount")
	l.Define(cmd)
	plan.Define(cmd)
	cli.DefineWait(cmd, &detach)
	return cmd
}

var moveTable = table.Table[api.TaskMove]{
	Columns: []table.Column[api.TaskMove]{
		{Heading: "TASK", Value: func(m *api.TaskMove) any { return m.Task }},
		{Heading: "FROM", Value: func(m *api.TaskMove) any { return m.From }},
		{Heading: "TO", Value: func(m *api.TaskMove) any { return m.To }},
		{Heading: "WHY", Value: func(m *api.TaskMove) any { return m.Why }},
	},
	ID: func(m *api.TaskMove) string { return string(m.ID) },
}

// awaitBalance waits until no task is left to move.
func awaitBalance(cmd *cobra.Command, c *cli.Daemon) error {
	return cli.Follow(cmd, func() (line string, done bool, err error) {
		res, err := cli.Call(cmd, c, api.CallRebalance, &api.RebalanceRequest{Plan: true})
		switch {
		case err != nil:
			return "", false, err
		case len(res.Moves) == 0 && !res.Busy:
			return "all services are even", true, nil
		case !res.Busy:
			return "", false, fmt.Errorf("%s could not move: the replacements did not run (see `orch why %s`)", overview.Counted(len(res.Moves), "task"), shell.Word(res.Moves[0].Task))
		}
		return fmt.Sprintf("%d left to move", len(res.Moves)), false, nil
	})
}

// checkMoved fails if a single replica has stayed, because its replacement did not run.
func checkMoved(cmd *cobra.Command, c *cli.Daemon, moves []api.TaskMove) error {
	all, err := cli.Tasks(cmd, c, &api.TasksRequest{})
	for _, t := range all {
		hasStayed := t.IsWanted() && t.NextNode != ""
		if hasStayed && slices.ContainsFunc(moves, func(m api.TaskMove) bool { return m.ID == t.ID }) {
			return fmt.Errorf("%s could not move: its replacement did not run (see `orch why %[1]s`)", shell.Word(t.Name()))
		}
	}
	return err
}
