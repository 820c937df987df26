// Package inspectcmd is `orch inspect`, which finds an object of any kind.
package inspectcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/networkcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/nodecmd"
	"github.com/orch-dev/orch/cmd/orch/internal/secretcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/servicecmd"
	"github.com/orch-dev/orch/cmd/orch/internal/taskcmd"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// NewCommand returns `orch inspect`, which finds the kind of each object by itself.
func NewCommand(c *cli.Daemon) *cobra.Command {
	var d inspect.Flags
	var only string
	finders := []finder{
		findIn(taskKind(c)), findIn(servicecmd.Kind(c)), findIn(nodecmd.Kind(c)), findIn(networkcmd.Kind(c)),
		findIn(secretcmd.Kind(c, api.ClassConfig)), findIn(secretcmd.Kind(c, api.ClassSecret)),
	}
	cmd := &cobra.Command{
		Use:   "inspect TASK|SERVICE|NODE|NETWORK|CONFIG|SECRET...",
		Short: "Display detailed information on tasks, services, nodes, networks, configs and secrets",
		Example: `  orch inspect --format '{{.Status.ContainerStatus.ContainerID}}' blog_web.1
  orch inspect --type service --pretty blog_web`,
		Args: cli.SomeArgs("names or IDs of objects"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var list []inspect.Object
			var errs []error
			for _, name := range args {
				found, err := find(cmd, finders, &d, only, name)
				list = append(list, found...)
				errs = append(errs, err)
			}
			if err := errors.Join(errs...); err != nil {
				return err
			}
			return d.Print(cmd.OutOrStdout(), false, list)
		},
	}
	d.Define(cmd)
	cmd.Flags().StringVar(&only, "type", "", "only objects of this `kind`: "+lists.Join(finders, func(f *finder) string { return f.kind }))
	return cmd
}

// finder finds an object of a kind. exact reports that the object has this name or ID, not only an
// ID that starts with it.
type finder struct {
	kind string
	find func(cmd *cobra.Command, d *inspect.Flags, ref string) (found []inspect.Object, exact bool, err error)
}

func findIn[T any](k inspect.Kind[T]) finder {
	return finder{k.Name, func(cmd *cobra.Command, d *inspect.Flags, ref string) ([]inspect.Object, bool, error) {
		found, err := k.Get(cmd, []string{ref})
		if err != nil || len(found) == 0 {
			return nil, false, err
		}
		name, id := k.Key(&found[0])
		return k.Objects(cmd, d, found), name == ref || id == ref, nil
	}}
}

// find returns the object with a name or ID, else the first whose ID starts with it.
func find(cmd *cobra.Command, finders []finder, d *inspect.Flags, only, ref string) ([]inspect.Object, error) {
	if only != "" {
		at := slices.IndexFunc(finders, func(f finder) bool { return f.kind == only })
		if at < 0 {
			return nil, fmt.Errorf("--type %q: `%s --help` lists the kinds", only, cmd.CommandPath())
		}
		found, _, err := finders[at].find(cmd, d, ref)
		return found, err
	}
	var first []inspect.Object
	var problem error // several IDs start with ref
	for _, f := range finders {
		found, exact, err := f.find(cmd, d, ref)
		switch {
		case exact:
			return found, nil
		case api.CodeOf(err) == api.CodeInvalid:
			problem = cmp.Or(problem, err)
		case err != nil && api.CodeOf(err) != api.CodeNotFound:
			return nil, err
		case first == nil:
			first = found
		}
	}
	if first != nil {
		return first, nil
	}
	return nil, cmp.Or(problem, fmt.Errorf("nothing is called %q: neither a task, a service, a node, a network, a config nor a secret", ref))
}

func taskKind(c *cli.Daemon) inspect.Kind[api.TaskEntry] {
	return inspect.Kind[api.TaskEntry]{
		Name: "task",
		Key:  func(t *api.TaskEntry) (string, string) { return overview.TaskName(t), string(t.ID) },
		Get: func(cmd *cobra.Command, names []string) (found []api.TaskEntry, err error) {
			all, err := cli.Tasks(cmd, c, &api.TasksRequest{})
			if err != nil {
				return nil, err
			}
			for _, name := range names {
				t, err := findTask(all, name)
				if err != nil {
					return nil, err
				}
				found = append(found, *t)
			}
			return found, nil
		},
		Docker: func(_ *cobra.Command, t *api.TaskEntry) any { return dockerview.Task(t, overview.TaskName(t)) },
		Pretty: func(t *api.TaskEntry) inspect.Page {
			p := inspect.NewPage(string(t.ID), overview.TaskName(t))
			p.Add(0, "Node", t.NodeName)
			p.Add(0, "State", taskcmd.CurrentState(t))
			p.Add(0, "Desired state", string(t.Desired))
			p.Add(0, "Note", overview.OneLine(overview.TaskNote(t)))
			p.Add(0, "Address", taskcmd.Address(t))
			p.Add(0, "Container ID", t.Status.ContainerID)
			p.Add(0, "Exit code", t.Status.ExitCode)
			servicecmd.AddContainer(&p, &t.Spec)
			servicecmd.AddResources(&p, &t.Spec)
			return p
		},
	}
}

// findTask finds a task by ID, by the start of its ID, or by name. A name stands for the current
// task of its slot, which is the first in the list.
func findTask(all []api.TaskEntry, ref string) (*api.TaskEntry, error) {
	var found []*api.TaskEntry
	for i := range all {
		t := &all[i]
		switch {
		case string(t.ID) == ref || overview.TaskName(t) == ref:
			return t, nil
		case strings.HasPrefix(string(t.ID), ref):
			found = append(found, t)
		}
	}
	switch len(found) {
	case 0:
		return nil, api.Errorf(api.CodeNotFound, "no task is called %q", ref)
	case 1:
		return found[0], nil
	}
	return nil, api.Errorf(api.CodeInvalid, "%d tasks have an ID that starts with %q: give more of the ID", len(found), ref)
}
