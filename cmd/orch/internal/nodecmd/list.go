package nodecmd

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/riskcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/cmd/orch/internal/taskcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

func newListCommand(c *cli.Daemon) *cobra.Command {
	var seen seenNodes
	return table.NewListCommand("ls", "List nodes", cli.NoArgs, nodesTable(&seen),
		func(cmd *cobra.Command, l *table.Flags, _ []string) ([]api.NodeEntry, error) {
			if strings.Contains(l.Format, "Self") || strings.Contains(l.Format, "json") {
				if self, err := cli.AskSelf(cmd, c); err == nil { // else no node is marked
					seen.self = self.ID
				}
			}
			if strings.Contains(l.Format, "TLSStatus") || strings.Contains(l.Format, "json") {
				seen.authority, _ = cli.Call(cmd, c, api.CallAuthority, &api.Empty{})
			}
			list, err := cli.Nodes(cmd, c)
			if len(list) > 1 && !l.Quiet && l.Format == "table" {
				seen.risks = riskcmd.Glance(cmd.Context(), c, "").Nodes
			}
			return list, err
		})
}

// seenNodes holds the facts that the command shows, but that the leader's list of nodes lacks.
type seenNodes struct {
	self      api.NodeID           // the node that the command talks to
	authority *api.AuthorityStatus // empty if it is unknown
	risks     []api.NodeRisk       // empty if they are unknown
}

// ifLost returns the worst result of a node's loss.
func (s *seenNodes) ifLost(n *api.NodeEntry) any {
	i := slices.IndexFunc(s.risks, func(r api.NodeRisk) bool { return r.ID == n.ID && !r.Partial })
	if i < 0 {
		return ""
	}
	return cmp.Or(string(s.risks[i].Worst), "nothing")
}

// tlsStatus says whether a node has a certificate of the current authority.
func (s *seenNodes) tlsStatus(n *api.NodeEntry) any {
	switch {
	case s.authority == nil || len(s.authority.Authority) == 0:
		return "Unknown"
	case slices.Contains(s.authority.Waiting, n.Hostname):
		return "Needs Rotation"
	}
	return "Ready"
}

func nodesTable(seen *seenNodes) table.Table[api.NodeEntry] {
	return table.Table[api.NodeEntry]{
		Columns: []table.Column[api.NodeEntry]{
			{Heading: "ID", Field: "ID", Value: func(n *api.NodeEntry) any { return string(n.ID) },
				Cell: func(n *api.NodeEntry) any { return table.ID(n.ID) }, Fit: fit.Rule{Drop: 5}},
			{Heading: "NAME", Value: func(n *api.NodeEntry) any { return n.Hostname }, Fit: fit.Rule{Min: 16}},
			{Heading: "ROLE", Value: nodeRole},
			{Heading: "STATE", Value: func(n *api.NodeEntry) any { return string(n.State) }, Cell: nodeState},
			{Heading: "AVAILABILITY", Field: "Availability", Value: func(n *api.NodeEntry) any { return templates.Titled(string(n.Availability)) },
				Cell: func(n *api.NodeEntry) any { return string(n.Availability) }},
			{Heading: "ADDRESS", Value: func(n *api.NodeEntry) any { return n.Addr }, Fit: fit.Rule{Drop: 3}},
			{Heading: "ENGINE", Value: engineVersion, Fit: fit.Rule{Drop: 2}},
			{Heading: "DATA PATH", Value: func(n *api.NodeEntry) any { return n.Info.Datapath }, Fit: fit.Rule{Drop: 1}},
			{Heading: "LABELS", Value: func(n *api.NodeEntry) any { return humanize.Labels(n.Labels) }, Fit: fit.Rule{Min: 10, Drop: 4, CutEnd: true}},
			{Heading: "IF LOST", Value: seen.ifLost},
			{Heading: "HOSTNAME", Field: "Hostname", Value: func(n *api.NodeEntry) any { return n.Hostname }, Hidden: true},
			{Heading: "", Field: "Self", Value: func(n *api.NodeEntry) any { return n.ID == seen.self }, Hidden: true},
			{Heading: "STATUS", Field: "Status", Value: func(n *api.NodeEntry) any { return templates.Titled(string(n.State)) }, Hidden: true},
			{Heading: "MANAGER STATUS", Field: "ManagerStatus", Value: managerStatus, Hidden: true},
			{Heading: "ENGINE VERSION", Field: "EngineVersion", Value: func(n *api.NodeEntry) any { return n.Info.EngineVersion }, Hidden: true},
			{Heading: "TLS STATUS", Field: "TLSStatus", Value: seen.tlsStatus, Hidden: true},
		},
		Filters: nodeFilters,
	}
}

func nodeRole(n *api.NodeEntry) any {
	if n.Leader {
		return string(n.Role) + " (leader)"
	}
	return string(n.Role)
}

func nodeState(n *api.NodeEntry) any {
	switch {
	case n.KernelAnswers():
		return string(n.State) + " (daemon only)"
	case n.State == api.NodeReady && n.Info.NetworkError != "":
		return string(n.State) + " (network fails)"
	case n.Behind:
		return string(n.State) + " (behind)"
	}
	return string(n.State)
}

func engineVersion(n *api.NodeEntry) any {
	if n.Info.EngineSilent {
		return "does not answer"
	}
	return n.Info.EngineVersion
}

// managerStatus returns Leader, Reachable or Unreachable, "" for a worker.
func managerStatus(n *api.NodeEntry) any {
	status := dockerview.Node(n).ManagerStatus
	switch {
	case status == nil:
		return ""
	case status.Leader:
		return "Leader"
	}
	return templates.Titled(string(status.Reachability))
}

func Kind(c *cli.Daemon) inspect.Kind[api.NodeEntry] {
	return inspect.Kind[api.NodeEntry]{
		Name:   "node",
		Key:    func(n *api.NodeEntry) (string, string) { return n.Hostname, string(n.ID) },
		Get:    func(cmd *cobra.Command, names []string) ([]api.NodeEntry, error) { return cli.Nodes(cmd, c, names...) },
		Docker: func(_ *cobra.Command, n *api.NodeEntry) any { return dockerview.Node(n) },
		Pretty: func(n *api.NodeEntry) inspect.Page {
			p := inspect.NewPage(string(n.ID), n.Hostname)
			p.Labels(n.Labels)
			p.Add(0, "Joined at", n.JoinedAt)
			p.Add(0, "Status", "")
			p.Add(1, "State", templates.Titled(string(n.State)))
			p.Add(1, "Availability", templates.Titled(string(n.Availability)))
			p.Add(1, "Address", n.APIAddr())
			if n.Role == api.RoleManager {
				p.Add(0, "Manager status", managerStatus(n))
			}
			p.Add(0, "Platform", "")
			p.Add(1, "Operating system", cmp.Or(n.Info.OS, "unknown"))
			p.Add(1, "Architecture", n.Info.Arch)
			p.Add(1, "Kernel", n.Info.Kernel)
			p.Add(0, "Resources", "")
			p.Add(1, "CPUs", n.Info.CPUs)
			p.Add(1, "Memory", humanize.Size(n.Info.MemoryBytes))
			p.Add(0, "Engine version", engineVersion(n))
			p.Add(0, "orch version", n.Info.OrchVersion)
			p.Add(0, "Data path", n.Info.Datapath)
			return p
		},
	}
}

var nodeFilters = []filter.Key[api.NodeEntry]{
	filter.ByPrefix("name", func(n *api.NodeEntry) string { return n.Hostname }),
	filter.ByPrefix("id", func(n *api.NodeEntry) string { return string(n.ID) }),
	{Name: "label", Matches: func(n *api.NodeEntry, v string) bool {
		return filter.HasLabel(n.Labels, v) || filter.HasLabel(n.Info.EngineLabels, v)
	}},
	filter.ByLabel("node.label", func(n *api.NodeEntry) map[string]string { return n.Labels }),
	filter.OneOf("role", func(n *api.NodeEntry) string { return string(n.Role) }, lists.Texts(api.RoleWorker, api.RoleManager)...),
	filter.OneOf("state", func(n *api.NodeEntry) string { return string(n.State) }, lists.Texts(api.NodeReady, api.NodeDown)...),
	// A node is listed once it is accepted.
	filter.OneOf("membership", func(*api.NodeEntry) string { return "accepted" }, "accepted", "pending"),
}

func newTasksCommand(c *cli.Daemon) *cobra.Command {
	cmd := taskcmd.NewListCommand(c, "ps [NODE...]", "List tasks running on one or more nodes, by default this one", nil,
		func(node string) *api.TasksRequest { return &api.TasksRequest{Node: node} })
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			args = []string{cli.ThisNode}
		}
		args, err := cli.WithSelf(cmd, c, args)
		if err != nil {
			return err
		}
		return run(cmd, args)
	}
	return cmd
}
