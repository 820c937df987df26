package networkcmd

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

func newListCommand(c *cli.Daemon) *cobra.Command {
	return table.NewListCommand("ls", "List networks", cli.NoArgs, networkTable, func(cmd *cobra.Command, _ *table.Flags, _ []string) ([]api.NetworkEntry, error) {
		return cli.Networks(cmd, c)
	})
}

var networkTable = table.Table[api.NetworkEntry]{
	Columns: []table.Column[api.NetworkEntry]{
		{Heading: "ID", Field: "ID", Value: func(n *api.NetworkEntry) any { return table.ID(n.ID) }, Fit: fit.Rule{Drop: 1}},
		{Heading: "NAME", Field: "Name", Value: func(n *api.NetworkEntry) any { return n.Name }, Fit: fit.Rule{Min: 16}},
		{Heading: "STACK", Value: func(n *api.NetworkEntry) any { return n.Stack }, Fit: fit.Rule{Min: 8, Drop: 2}},
		{Heading: "OPTIONS", Value: func(n *api.NetworkEntry) any { return networkOptions(&n.Network) }, Fit: fit.Rule{Drop: 3}},
		{Heading: "USED BY", Value: func(n *api.NetworkEntry) any { return strings.Join(n.UsedBy, ", ") }, Fit: fit.Rule{Min: 14, CutEnd: true}},
		{Heading: "DRIVER", Field: "Driver", Value: func(*api.NetworkEntry) any { return dockerview.NetworkDriver }, Hidden: true},
		{Heading: "SCOPE", Field: "Scope", Value: func(*api.NetworkEntry) any { return dockerview.NetworkScope }, Hidden: true},
		{Heading: "INTERNAL", Field: "Internal", Value: func(n *api.NetworkEntry) any { return strconv.FormatBool(n.Internal) }, Hidden: true},
		{Heading: "IPV4", Field: "IPv4", Value: func(*api.NetworkEntry) any { return "true" }, Hidden: true},
		{Heading: "IPV6", Field: "IPv6", Value: func(*api.NetworkEntry) any { return "true" }, Hidden: true},
		{Heading: "CREATED AT", Field: "CreatedAt", Value: func(n *api.NetworkEntry) any { return n.CreatedAt.String() }, Hidden: true},
		{Heading: "LABELS", Field: "Labels", Value: func(n *api.NetworkEntry) any { return humanize.Labels(dockerview.Labels(n.Stack, nil)) }, Hidden: true},
	},
	ID:      func(n *api.NetworkEntry) string { return string(n.ID) },
	Filters: networkFilters,
}

func networkOptions(n *api.Network) string {
	var options []string
	for _, o := range []struct {
		is   bool
		name string
	}{{n.Internal, "internal"}, {n.Encrypted, "encrypted"}, {n.Removing, "being removed"}} {
		if o.is {
			options = append(options, o.name)
		}
	}
	return strings.Join(options, ", ")
}

func newInspectCommand(c *cli.Daemon) *cobra.Command {
	cmd := inspect.NewCommand(Kind(c))
	cmd.Flags().BoolP("verbose", "v", false, "accepted for compatibility with docker, without effect")
	return cmd
}

func Kind(c *cli.Daemon) inspect.Kind[api.NetworkEntry] {
	return inspect.Kind[api.NetworkEntry]{
		Name: "network",
		Key:  func(n *api.NetworkEntry) (string, string) { return n.Name, string(n.ID) },
		Get: func(cmd *cobra.Command, names []string) ([]api.NetworkEntry, error) {
			return cli.Networks(cmd, c, names...)
		},
		Docker: func(_ *cobra.Command, n *api.NetworkEntry) any { return dockerview.Network(n) },
		Pretty: func(n *api.NetworkEntry) inspect.Page {
			p := inspect.NewPage(string(n.ID), n.Name)
			p.Add(0, "Stack", n.Stack)
			p.Add(0, "Created at", n.CreatedAt)
			p.Add(0, "Options", networkOptions(&n.Network))
			p.Add(0, "Used by", strings.Join(n.UsedBy, ", "))
			return p
		},
	}
}

// Docker finds networks by any part of a name or an ID.
var networkFilters = []filter.Key[api.NetworkEntry]{
	{Name: "name", Matches: func(n *api.NetworkEntry, v string) bool { return strings.Contains(n.Name, v) }},
	{Name: "id", Matches: func(n *api.NetworkEntry, v string) bool { return strings.Contains(string(n.ID), v) }},
	filter.ByLabel("label", func(n *api.NetworkEntry) map[string]string { return dockerview.Labels(n.Stack, nil) }),
	filter.OneOf("driver", func(*api.NetworkEntry) string { return dockerview.NetworkDriver }),
	filter.OneOf("scope", func(*api.NetworkEntry) string { return dockerview.NetworkScope }, "swarm", "global", "local"),
	filter.OneOf("type", func(*api.NetworkEntry) string { return "custom" }, "custom", "builtin"),
	{Name: "dangling", Matches: func(n *api.NetworkEntry, v string) bool { return strconv.FormatBool(len(n.UsedBy) == 0) == v }, Values: []string{"true", "false"}},
	{Name: "stack", Matches: func(n *api.NetworkEntry, v string) bool { return n.Stack == v }},
}
