package volumecmd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func newListCommand(c *cli.Daemon) *cobra.Command {
	cmd := table.NewListCommand("ls", "List volumes with their nodes, sizes, services and last backups", cli.NoArgs, volumeTable,
		func(cmd *cobra.Command, l *table.Flags, _ []string) ([]api.VolumeEntry, error) {
			res, err := cli.Call(cmd, c, api.CallVolumes, &api.VolumesRequest{Sizes: !l.Quiet})
			if err != nil || !l.Quiet {
				return res.Volumes, err
			}
			list, err := filter.Apply(l.Filters, volumeFilters, res.Volumes) // before the copies of a volume become one name
			return slices.CompactFunc(list, func(a, b api.VolumeEntry) bool { return a.Name == b.Name }), err
		})
	cmd.Long = `List named volumes, with a row for each node's copy. A copy is lost if its node was removed, or
no longer has the data. The filter state=lost also selects the copies on nodes that are down. An
old copy was replaced by a restore or a move, or was forgotten: no task uses it.`
	cmd.Example = `  orch volume ls
  orch volume ls --filter state=lost
  orch volume ls --filter node=n2 --format '{{.name}} {{.bytes}}'`
	return cmd
}

var volumeTable = table.Table[api.VolumeEntry]{
	Columns: []table.Column[api.VolumeEntry]{
		{Heading: "NAME", Field: "Name", Value: func(v *api.VolumeEntry) any { return v.Name }},
		{Heading: "NODE", Field: "Node", Value: func(v *api.VolumeEntry) any { return v.Node }, Fit: fit.Rule{Min: 8}},
		{Heading: "SIZE", Field: "Size", Value: func(v *api.VolumeEntry) any { return sizeOf(v) }, Fit: fit.Rule{Drop: 2}},
		{Heading: "USED BY", Value: func(v *api.VolumeEntry) any { return strings.Join(v.UsedBy, ", ") }, Fit: fit.Rule{Min: 12, Drop: 1, CutEnd: true}},
		{Heading: "LAST BACKUP", Value: func(v *api.VolumeEntry) any { return lastBackup(v) }},
		{Heading: "NOTE", Value: func(v *api.VolumeEntry) any { return noteOn(v) }, Fit: fit.Rule{Min: 16, CutEnd: true}},
	},
	Filters: volumeFilters,
}

var volumeFilters = []filter.Key[api.VolumeEntry]{
	filter.ByPrefix("name", func(v *api.VolumeEntry) string { return v.Name }),
	filter.OneOf("node", func(v *api.VolumeEntry) string { return v.Node }),
	{Name: "service", Matches: func(v *api.VolumeEntry, service string) bool { return slices.Contains(v.UsedBy, service) }},
	filter.OneOf("state", func(v *api.VolumeEntry) string { return string(v.State) },
		string(api.CopyCurrent), string(api.CopyLost), string(api.CopyOld), string(api.CopyShared), string(api.CopyNone), string(api.CopyMirror), string(api.CopyJoining)),
	filter.OneOf("dangling", func(v *api.VolumeEntry) string {
		return strconv.FormatBool(len(v.UsedBy) == 0 || v.State == api.CopyOld)
	}, "true", "false"),
}

// sizeOf returns "" if the size is unknown.
func sizeOf(v *api.VolumeEntry) string {
	if v.Bytes < 0 {
		return ""
	}
	return overview.Bytes(v.Bytes)
}

func lastBackup(v *api.VolumeEntry) string {
	if v.LastBackup.IsZero() && v.Policy != nil && v.State != api.CopyOld {
		return "none yet"
	}
	return ago(v.LastBackup)
}

// ago returns "" if then is not set.
func ago(then time.Time) string {
	if then.IsZero() {
		return ""
	}
	return humanize.Age(then) + " ago"
}

var stateNotes = map[api.CopyState]string{api.CopyLost: "lost", api.CopyOld: "old copy", api.CopyShared: "shared", api.CopyNone: "only backups"}

func noteOn(v *api.VolumeEntry) string {
	notes := []string{stateNotes[v.State], v.Mirror, v.Transfer, overview.OneLine(v.Problem)}
	if v.NodeDown {
		notes[0] = "its node is down"
	}
	if v.BackupEmpty && v.Problem == "" {
		notes = append(notes, "its last backup is empty")
	}
	notes = append(notes, overview.OneLine(v.BackupWarning))
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}

func newInspectCommand(c *cli.Daemon) *cobra.Command {
	cmd := inspect.NewCommand(inspect.Kind[api.VolumeEntry]{
		Name: "volume",
		Get:  func(cmd *cobra.Command, names []string) ([]api.VolumeEntry, error) { return copiesOf(cmd, c, names) },
		// Docker's volume is that of one engine, so templates get orch's own fields.
		Docker: func(_ *cobra.Command, v *api.VolumeEntry) any { return v },
		Pretty: prettyVolume,
	})
	cmd.Args = cli.SomeArgs(volumeNames)
	cmd.Flag("format").Usage = "json, or a Go template such as '{{.node}}', with the fields of the default output"
	cmd.Example = `  orch volume inspect --pretty blog_dbdata
  orch volume inspect --format '{{.node}} {{.state}}' blog_dbdata`
	return cmd
}

// copiesOf returns the copies of volumes, in the order of the names.
func copiesOf(cmd *cobra.Command, c *cli.Daemon, names []string) (copies []api.VolumeEntry, _ error) {
	res, err := cli.Call(cmd, c, api.CallVolumes, &api.VolumesRequest{Names: names, Sizes: true})
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		own := slices.DeleteFunc(slices.Clone(res.Volumes), func(v api.VolumeEntry) bool { return v.Name != name })
		if len(own) == 0 {
			err = errors.Join(err, fmt.Errorf("no volume is called %q (see `orch volume ls`)", name))
		}
		copies = append(copies, own...)
	}
	return copies, err
}

func prettyVolume(v *api.VolumeEntry) inspect.Page {
	p := inspect.NewPage("", v.Name)
	p.Add(0, "Node", v.Node)
	p.Add(0, "State", string(v.State))
	p.Add(0, "Mirror", v.Mirror)
	p.Add(0, "Size", sizeOf(v))
	p.Add(0, "Used by", strings.Join(v.UsedBy, ", "))
	p.Add(0, "In progress", v.Transfer)
	p.Add(0, "Backups", "")
	p.Add(1, "Policy", v.Policy)
	p.Add(1, "Last backup", v.LastBackup)
	if v.BackupEmpty {
		p.Add(1, "Content", "empty")
	}
	p.Add(1, "Warning", overview.OneLine(v.BackupWarning))
	p.Add(1, "Last verified", v.Verified)
	p.Add(1, "Problem", overview.OneLine(v.Problem))
	return p
}
