package stackcmd

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/servicecmd"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/cmd/orch/internal/taskcmd"
	"github.com/orch-dev/orch/pkg/api"
)

func newServicesCommand(c *cli.Daemon) *cobra.Command {
	notes := servicecmd.Notes{}
	return table.NewListCommand("services STACK...", "List the services of one or more stacks", cli.SomeArgs("names of stacks"), notes.Table(),
		table.OfEach(func(cmd *cobra.Command, stack string) ([]api.ServiceEntry, error) {
			return notes.List(cmd, c, stack)
		}, func(s *api.ServiceEntry) api.ServiceID { return s.ID }))
}

func newListCommand(c *cli.Daemon) *cobra.Command {
	return table.NewListCommand("ls", "List stacks", cli.NoArgs, stackTable, func(cmd *cobra.Command, _ *table.Flags, _ []string) ([]api.StackEntry, error) {
		res, err := cli.Call(cmd, c, api.CallStacks, &api.Empty{})
		return res.Stacks, err
	})
}

var stackTable = table.Table[api.StackEntry]{
	Columns: []table.Column[api.StackEntry]{
		{Heading: "NAME", Field: "Name", Value: func(s *api.StackEntry) any { return s.Name }, Fit: fit.Rule{Min: 16}},
		{Heading: "SERVICES", Field: "Services", Value: func(s *api.StackEntry) any { return strconv.Itoa(s.Services) }},
		{Heading: "TASKS", Value: func(s *api.StackEntry) any { return s.Tasks }},
		{Heading: "ORCHESTRATOR", Field: "Orchestrator", Value: func(*api.StackEntry) any { return "orch" }, Hidden: true},
	},
	Filters: []filter.Key[api.StackEntry]{filter.ByPrefix("name", func(s *api.StackEntry) string { return s.Name })},
}

func newTasksCommand(c *cli.Daemon) *cobra.Command {
	return taskcmd.NewListCommand(c, "ps STACK...", "List the tasks of one or more stacks", cli.SomeArgs("names of stacks"),
		func(stack string) *api.TasksRequest { return &api.TasksRequest{Stack: stack} })
}
