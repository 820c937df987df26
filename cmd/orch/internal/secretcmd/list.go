package secretcmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

func newListCommand(c *cli.Daemon, class api.FileClass) *cobra.Command {
	cmd := table.NewListCommand("ls", fmt.Sprintf("List %ss", class), cli.NoArgs, fileTable, func(cmd *cobra.Command, _ *table.Flags, _ []string) ([]api.FileEntry, error) {
		res, err := cli.Call(cmd, c, api.CallFiles, &api.FilesRequest{Class: class})
		return res.Files, err
	})
	cmd.Long = fmt.Sprintf("List %[1]ss. A stack's %[1]s has an entry for each version that tasks use.", class)
	return cmd
}

var fileTable = table.Table[api.FileEntry]{
	Columns: []table.Column[api.FileEntry]{
		{Heading: "ID", Field: "ID", Value: func(f *api.FileEntry) any { return string(f.ID) },
			Cell: func(f *api.FileEntry) any { return table.ID(f.ID) }, Fit: fit.Rule{Drop: 2}},
		{Heading: "NAME", Field: "Name", Value: func(f *api.FileEntry) any { return f.Name }, Fit: fit.Rule{Min: 16}},
		{Heading: "STACK", Value: func(f *api.FileEntry) any { return f.Stack }, Fit: fit.Rule{Min: 8, Drop: 3}},
		{Heading: "BYTES", Value: func(f *api.FileEntry) any { return f.Size }, Fit: fit.Rule{Drop: 1}},
		{Heading: "AGE", Value: func(f *api.FileEntry) any { return humanize.Age(f.CreatedAt) }},
		{Heading: "USED BY", Value: func(f *api.FileEntry) any { return strings.Join(f.UsedBy, ", ") }, Fit: fit.Rule{Min: 14, CutEnd: true}},
		{Heading: "DRIVER", Field: "Driver", Value: func(*api.FileEntry) any { return "" }, Hidden: true},
		{Heading: "CREATED", Field: "CreatedAt", Value: func(f *api.FileEntry) any { return humanize.Ago(f.CreatedAt) }, Hidden: true},
		{Heading: "UPDATED", Field: "UpdatedAt", Value: func(f *api.FileEntry) any { return humanize.Ago(f.UpdatedAt) }, Hidden: true},
		{Heading: "LABELS", Field: "Labels", Value: func(f *api.FileEntry) any { return humanize.Labels(dockerview.Labels(f.Stack, f.Labels)) }, Hidden: true},
	},
	Filters: fileFilters,
}

func newInspectCommand(c *cli.Daemon, class api.FileClass) *cobra.Command {
	cmd := inspect.NewCommand(Kind(c, class))
	cmd.Short = "Display detailed information on one or more secrets, without their content"
	if class == api.ClassSecret {
		return cmd
	}
	cmd.Short = "Display detailed information on one or more configs, with their content"
	var content bool
	cmd.Flags().BoolVar(&content, "content", false, "print the content, and nothing else")
	inspect := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !content {
			return inspect(cmd, args)
		}
		for _, name := range args {
			entry, err := cli.Call(cmd, c, api.CallFile, &api.FileRequest{Class: class, File: name})
			if err != nil {
				return err
			}
			if _, err := terminal.ForContent(cmd.OutOrStdout()).Write(entry.Data); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}

func Kind(c *cli.Daemon, class api.FileClass) inspect.Kind[api.FileEntry] {
	return inspect.Kind[api.FileEntry]{
		Name: string(class), Single: true,
		Key: func(f *api.FileEntry) (string, string) { return f.Name, string(f.ID) },
		Get: func(cmd *cobra.Command, names []string) (list []api.FileEntry, err error) {
			for _, name := range names {
				entry, err := cli.Call(cmd, c, api.CallFile, &api.FileRequest{Class: class, File: name})
				if err != nil {
					return nil, err
				}
				list = append(list, *entry)
			}
			return list, nil
		},
		Docker: func(_ *cobra.Command, f *api.FileEntry) any {
			if class == api.ClassSecret {
				return dockerview.Secret(f)
			}
			return dockerview.Config(f)
		},
		Pretty: func(f *api.FileEntry) inspect.Page {
			p := inspect.NewPage(string(f.ID), f.Name)
			p.Labels(f.Labels)
			p.Add(0, "Stack", f.Stack)
			p.Add(0, "Created at", f.CreatedAt)
			p.Add(0, "Updated at", f.UpdatedAt)
			p.Add(0, "Used by", strings.Join(f.UsedBy, ", "))
			if class == api.ClassConfig {
				p.Add(0, "Data", "\n"+strings.TrimSuffix(string(f.Data), "\n"))
			}
			return p
		},
	}
}

var fileFilters = []filter.Key[api.FileEntry]{
	filter.ByPrefix("name", func(f *api.FileEntry) string { return f.Name }),
	filter.ByPrefix("id", func(f *api.FileEntry) string { return string(f.ID) }),
	filter.ByLabel("label", func(f *api.FileEntry) map[string]string { return dockerview.Labels(f.Stack, f.Labels) }),
	{Name: "stack", Matches: func(f *api.FileEntry, v string) bool { return f.Stack == v }},
}
