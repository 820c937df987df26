package servicecmd

import (
	"cmp"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/cmd/orch/internal/taskcmd"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func newListCommand(c *cli.Daemon) *cobra.Command {
	notes := Notes{}
	return table.NewListCommand("ls", "List services", cli.NoArgs, notes.Table(), func(cmd *cobra.Command, _ *table.Flags, _ []string) ([]api.ServiceEntry, error) {
		return notes.List(cmd, c, "")
	})
}

// Notes has the words of the verdicts on the listed services.
type Notes map[api.ServiceID]string

// List returns the services of a stack, or all, and judges them.
func (notes Notes) List(cmd *cobra.Command, c *cli.Daemon, stack string) ([]api.ServiceEntry, error) {
	res, err := cli.Call(cmd, c, api.CallServices, &api.ServicesRequest{Stack: stack, Problems: true})
	cluster := &overview.Cluster{Services: res.Services, Found: res.Problems}
	for i := range res.Services {
		notes[res.Services[i].ID] = overview.Judge(&res.Services[i], cluster).Why
	}
	return res.Services, err
}

// Table returns serviceTable with the notes.
func (notes Notes) Table() table.Table[api.ServiceEntry] {
	t := serviceTable
	t.Columns = slices.Clone(t.Columns)
	t.Columns[len(t.Columns)-1].Value = func(s *api.ServiceEntry) any { return notes[s.ID] }
	return t
}

var serviceTable = table.Table[api.ServiceEntry]{
	Columns: []table.Column[api.ServiceEntry]{
		{Heading: "ID", Field: "ID", Value: func(s *api.ServiceEntry) any { return table.ID(s.ID) }, Fit: fit.Rule{Drop: 2}},
		{Heading: "NAME", Field: "Name", Value: func(s *api.ServiceEntry) any { return s.Spec.Name }, Fit: fit.Rule{Min: 16}},
		{Heading: "MODE", Field: "Mode", Value: func(s *api.ServiceEntry) any { return string(s.Spec.Mode) }, Fit: fit.Rule{Drop: 1}},
		{Heading: "REPLICAS", Field: "Replicas", Value: func(s *api.ServiceEntry) any { return overview.Replicas(s.Status) }},
		{Heading: "IMAGE", Field: "Image", Value: func(s *api.ServiceEntry) any { return s.Spec.Task.Image }, Fit: fit.Rule{Min: 14, Drop: 3}},
		{Heading: "PORTS", Field: "Ports", Value: func(s *api.ServiceEntry) any { return overview.Ports(s.Ports) }, Fit: fit.Rule{Min: 14, Drop: 4, CutEnd: true}},
		{Heading: "NOTE", Fit: fit.Rule{Min: 20, CutEnd: true}}, // see serviceNotes
	},
	ID:      func(s *api.ServiceEntry) string { return string(s.ID) },
	Filters: serviceFilters,
}

func Kind(c *cli.Daemon) inspect.Kind[api.ServiceEntry] {
	var asked sync.Once
	ids := make(map[string]string) // of networks, by name
	return inspect.Kind[api.ServiceEntry]{
		Name: "service",
		Key:  func(s *api.ServiceEntry) (string, string) { return s.Spec.Name, string(s.ID) },
		Get: func(cmd *cobra.Command, names []string) ([]api.ServiceEntry, error) {
			return cli.Services(cmd, c, &api.ServicesRequest{Services: names})
		},
		Docker: func(cmd *cobra.Command, s *api.ServiceEntry) any {
			asked.Do(func() {
				list, _ := cli.Networks(cmd, c) // without them, the names stand for the IDs
				for _, n := range list {
					ids[n.Name] = string(n.ID)
				}
			})
			return dockerview.Service(s, func(name string) string { return cmp.Or(ids[name], name) })
		},
		Pretty: prettyService,
	}
}

var serviceFilters = []filter.Key[api.ServiceEntry]{
	filter.ByPrefix("name", func(s *api.ServiceEntry) string { return s.Spec.Name }),
	filter.ByPrefix("id", func(s *api.ServiceEntry) string { return string(s.ID) }),
	filter.ByLabel("label", func(s *api.ServiceEntry) map[string]string { return dockerview.Labels(s.Stack, s.Spec.Labels) }),
	filter.OneOf("mode", func(s *api.ServiceEntry) string { return string(s.Spec.Mode) },
		lists.Texts(api.ModeReplicated, api.ModeGlobal, api.ModeReplicatedJob, api.ModeGlobalJob)...),
	{Name: "stack", Matches: func(s *api.ServiceEntry, v string) bool { return s.Stack == v }},
}

func newTasksCommand(c *cli.Daemon) *cobra.Command {
	return taskcmd.NewListCommand(c, "ps SERVICE...", "List the tasks of one or more services", cli.SomeArgs("names or IDs of services"),
		func(service string) *api.TasksRequest { return &api.TasksRequest{Service: service} })
}
