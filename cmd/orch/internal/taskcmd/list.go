package taskcmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// NewListCommand returns a command that lists the tasks that ask requests for each argument.
func NewListCommand(c *cli.Daemon, use, short string, args cobra.PositionalArgs, ask func(string) *api.TasksRequest) *cobra.Command {
	all := true
	cmd := newListCommand(c, use, short, args, ask, &all)
	cmd.Flags().BoolP("all", "a", false, "without effect: this list always has the tasks that have ended")
	return cmd
}

// NewCurrentListCommand is NewListCommand without the tasks that were told to stop and have ended. --all and --filter
// include them.
func NewCurrentListCommand(c *cli.Daemon, use, short string, ask func(string) *api.TasksRequest) *cobra.Command {
	var all bool
	cmd := newListCommand(c, use, short, nil, ask, &all)
	cmd.Flags().BoolVarP(&all, "all", "a", false, "also list earlier tasks, as --filter does")
	return cmd
}

func newListCommand(c *cli.Daemon, use, short string, args cobra.PositionalArgs, ask func(string) *api.TasksRequest, all *bool) *cobra.Command {
	get := table.OfEach(func(cmd *cobra.Command, name string) ([]api.TaskEntry, error) { return cli.Tasks(cmd, c, ask(name)) },
		func(t *api.TaskEntry) api.TaskID { return t.ID })
	ids := false
	cmd := table.NewListCommand(use, short, args, taskTable(&ids), func(cmd *cobra.Command, l *table.Flags, args []string) (_ []api.TaskEntry, err error) {
		for i, filter := range l.Filters {
			if filter == "node="+cli.ThisNode {
				self, err := cli.WithSelf(cmd, c, []string{cli.ThisNode})
				if err != nil {
					return nil, err
				}
				l.Filters[i] = "node=" + self[0]
			}
		}
		tasks, err := get(cmd, l, args)
		if !*all && len(l.Filters) == 0 {
			tasks = slices.DeleteFunc(tasks, func(t api.TaskEntry) bool { return !t.IsWanted() && !t.IsLive() })
		}
		return tasks, err
	})
	cmd.Flags().BoolVar(&ids, "no-resolve", false, "show the IDs of nodes and services instead of their names")
	return cmd
}

// taskTable returns a table for one list: earlier tasks of a slot are indented below its latest. With
// ids, it shows the IDs of nodes and services.
func taskTable(ids *bool) table.Table[api.TaskEntry] {
	shown := func(t *api.TaskEntry) *api.TaskEntry {
		if !*ids {
			return t
		}
		next := *t
		next.NodeName, next.ServiceName = string(t.NodeID), string(t.ServiceID)
		return &next
	}
	slot := ""
	indentedName := func(t *api.TaskEntry) any {
		name := overview.TaskName(shown(t))
		if name == slot {
			return " \\_ " + name
		}
		slot = name
		return name
	}
	return table.Table[api.TaskEntry]{
		Columns: []table.Column[api.TaskEntry]{
			{Heading: "ID", Field: "ID", Value: func(t *api.TaskEntry) any { return table.ID(t.ID) }, Fit: fit.Rule{Drop: 4}},
			{Heading: "NAME", Field: "Name", Value: func(t *api.TaskEntry) any { return overview.TaskName(shown(t)) }, Cell: indentedName, Fit: fit.Rule{Min: 16}},
			{Heading: "IMAGE", Field: "Image", Value: func(t *api.TaskEntry) any { return t.Spec.Image }, Fit: fit.Rule{Min: 14, Drop: 3}},
			{Heading: "NODE", Field: "Node", Value: func(t *api.TaskEntry) any { return shown(t).NodeName }, Fit: fit.Rule{Min: 8, CutEnd: true}},
			{Heading: "ADDRESS", Value: func(t *api.TaskEntry) any { return Address(t) }, Fit: fit.Rule{Drop: 2}},
			{Heading: "DESIRED", Value: func(t *api.TaskEntry) any { return string(t.Desired) }, Fit: fit.Rule{Drop: 1}},
			{Heading: "STATE", Value: func(t *api.TaskEntry) any {
				return strings.TrimSpace(string(t.Status.State) + " " + humanize.Age(t.Status.At))
			}},
			{Heading: "NOTE", Value: func(t *api.TaskEntry) any { return overview.OneLine(overview.TaskNote(t)) }, Fit: fit.Rule{Min: 24, CutEnd: true}},
			{Heading: "DESIRED STATE", Field: "DesiredState", Value: func(t *api.TaskEntry) any { return templates.Titled(string(dockerview.DesiredState(&t.Task))) }, Hidden: true},
			{Heading: "CURRENT STATE", Field: "CurrentState", Value: CurrentState, Hidden: true},
			{Heading: "ERROR", Field: "Error", Value: func(t *api.TaskEntry) any { return quoted(overview.OneLine(dockerview.TaskError(&t.Task))) }, Hidden: true},
			{Heading: "PORTS", Field: "Ports", Value: func(*api.TaskEntry) any { return "" }, Hidden: true},
		},
		ID:      func(t *api.TaskEntry) string { return string(t.ID) },
		Filters: taskFilters,
	}
}

// CurrentState returns a task's state as Docker words it: "Running 5 minutes ago".
func CurrentState(t *api.TaskEntry) any {
	since := t.Status.At
	if since.IsZero() {
		since = t.CreatedAt
	}
	return templates.Titled(string(t.Status.State)) + " " + strings.ToLower(humanize.Ago(since))
}

func quoted(message string) string {
	if message == "" {
		return ""
	}
	return `"` + message + `"`
}

func Address(t *api.TaskEntry) string {
	if !t.HasAddress() {
		return ""
	}
	return t.Endpoint.Addr.String()
}

var taskFilters = []filter.Key[api.TaskEntry]{
	filter.ByPrefix("name", overview.TaskName),
	filter.ByPrefix("id", func(t *api.TaskEntry) string { return string(t.ID) }),
	{Name: "node", Matches: func(t *api.TaskEntry, v string) bool {
		return t.NodeName == v || strings.HasPrefix(string(t.NodeID), v)
	}},
	{Name: "service", Matches: func(t *api.TaskEntry, v string) bool {
		return t.ServiceName == v || strings.HasPrefix(string(t.ServiceID), v)
	}},
	filter.ByLabel("label", func(t *api.TaskEntry) map[string]string { return dockerview.Labels(t.Stack, t.Spec.Labels) }),
	{Name: "desired-state", Matches: isDesired, Values: slices.Concat(lists.Texts(api.DesiredRun, api.DesiredDrain, api.DesiredStop, api.DesiredRemove),
		[]string{swarmRunning, swarmShutdown, "ready", "accepted"})},
	filter.OneOf("state", func(t *api.TaskEntry) string { return string(t.Status.State) },
		lists.Texts(api.TaskPending, api.TaskAssigned, api.TaskPreparing, api.TaskStarting, api.TaskRunning,
			api.TaskComplete, api.TaskFailed, api.TaskRejected, api.TaskShutdown, api.TaskOrphaned)...),
	filter.OneOf("is-task", func(*api.TaskEntry) string { return "true" }, "true", "false"),
}

// Docker Swarm's names of desired states: running, and shutdown for all others.
const swarmRunning, swarmShutdown = "running", "shutdown"

func isDesired(t *api.TaskEntry, state string) bool {
	switch state {
	case swarmRunning:
		return t.IsWanted()
	case swarmShutdown:
		return !t.IsWanted()
	}
	return string(t.Desired) == state
}
