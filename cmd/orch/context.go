package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/input"
)

func newContextCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewGroup("context", "Manage contexts, to use clusters from other machines", `Manage contexts, to use clusters from machines that are not nodes. A context is created from a file
that orch user add writes on a manager, and stored in ~/.orch. The context `+contexts.Local+` is the daemon
on this machine. For a single command, choose with --context, `+cli.ContextVariable+` or --host.

In CI, set `+contexts.Variable+` to the content of the access file instead. Nothing is stored then.`,
		newContextCreateCommand(), newContextListCommand(c), newContextUseCommand(), newContextShowCommand(c), newContextUpdateCommand(),
		newContextRemoveCommand())
}

func newContextCreateCommand() *cobra.Command {
	var from string
	var managers []string
	cmd := &cobra.Command{
		Use:     "create NAME --from FILE",
		Short:   "Create a context",
		Example: "  orch context create work --from alice.orch",
		Args:    cli.ExactArgs(1, "a name for the context"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			store, err := contexts.Home()
			if err != nil {
				return err
			}
			if err := store.Check(name); err != nil {
				return err
			}
			if _, err := os.Stat(store.File(name)); !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("context %s exists: remove it with `orch context rm %s`", name, name)
			}
			if from == "" {
				return errors.New("give the file that `orch user add` wrote, for example --from alice.orch")
			}
			r, err := readAccess(cmd, from)
			if err != nil {
				return err
			}
			given, err := contexts.ParseManagers(managers)
			if err != nil {
				return err
			}
			if r.Learned == nil {
				r.Learned = r.Managers
			}
			if len(given) > 0 {
				r.Managers, r.Learned = given, []string{}
			}
			if err := store.Save(name, r); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "To use it for all commands, run `orch context use %s`; for one command, `orch --context %s ...`.\n", name, name)
			return nil
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "access `file` from orch user add, - for standard input")
	cmd.Flags().StringArrayVar(&managers, "manager", nil, "manager's address as seen from here, `HOST[:PORT]`, instead of the addresses in the file")
	return cmd
}

func readAccess(cmd *cobra.Command, file string) (*contexts.Access, error) {
	if file != "-" {
		return contexts.ReadAccess(file)
	}
	data, err := input.Read(cmd.InOrStdin(), "standard input", input.MaxText)
	if err != nil {
		return nil, err
	}
	return contexts.ParseAccess(data, "standard input")
}

func newContextUpdateCommand() *cobra.Command {
	var managers []string
	cmd := &cobra.Command{
		Use:   "update CONTEXT --manager HOST[:PORT]",
		Short: "Set the addresses that a context tries first",
		Long: `Set the addresses that a context tries first. They replace those from an earlier --manager.
A context also learns the addresses of the managers from each command, and tries them afterwards.

Use this command if all managers were replaced while the context was not used, or to reach the
cluster by a public name, a tunnel or a floating address.`,
		Example: "  orch context update work --manager 192.0.2.7",
		Args:    cli.ExactArgs(1, "the name of a context"),
		RunE: func(cmd *cobra.Command, args []string) error {
			given, err := contexts.ParseManagers(managers)
			if err != nil {
				return err
			}
			if len(given) == 0 {
				return errors.New("give the address of a manager, for example --manager 192.0.2.7")
			}
			store, err := contexts.Home()
			if err != nil {
				return err
			}
			if err := store.Update(args[0], func(r *contexts.Access) { r.Give(given) }); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), args[0])
			return nil
		},
	}
	cmd.Flags().StringArrayVar(&managers, "manager", nil, "manager's address as seen from here, `HOST[:PORT]`")
	return cmd
}

func newContextListCommand(c *cli.Daemon) *cobra.Command {
	return table.NewListCommand("ls", "List contexts", cli.NoArgs, contextTable, func(*cobra.Command, *table.Flags, []string) ([]contextEntry, error) {
		store, err := contexts.Home()
		if err != nil {
			return nil, err
		}
		names, err := store.Names()
		if err != nil {
			return nil, err
		}
		current, err := c.ContextName(store)
		if err != nil {
			return nil, err
		}
		list := []contextEntry{{Name: contexts.Local, Current: current == contexts.Local, Managers: []string{"unix://" + localSocket}}}
		for _, name := range names {
			r, err := store.Load(name)
			if err != nil {
				return nil, err
			}
			list = append(list, contextEntry{name, current == name, r.Cluster, r.User.Name, string(r.User.Role), r.Managers})
		}
		return list, nil
	})
}

func contextTable(*table.Flags) table.Table[contextEntry] {
	return table.Table[contextEntry]{
		Columns: []table.Column[contextEntry]{
			{Heading: "NAME", Field: "Name", Value: func(e *contextEntry) any { return e.Name }},
			{Heading: "USED", Value: func(e *contextEntry) any {
				if e.Current {
					return "*"
				}
				return ""
			}},
			{Heading: "USER", Value: func(e *contextEntry) any { return e.User }},
			{Heading: "ROLE", Value: func(e *contextEntry) any { return e.Role }},
			{Heading: "CLUSTER", Value: func(e *contextEntry) any { return humanize.ShortID(e.Cluster) }},
			{Heading: "MANAGERS", Value: func(e *contextEntry) any { return strings.Join(e.Managers, ", ") }},
			{Heading: "CURRENT", Field: "Current", Value: func(e *contextEntry) any { return e.Current }, Hidden: true},
		},
		ID: func(e *contextEntry) string { return e.Name },
	}
}

// contextEntry is a context without its key and certificate.
type contextEntry struct {
	Name     string   `json:"name"`
	Current  bool     `json:"current"`
	Cluster  string   `json:"cluster,omitempty"`
	User     string   `json:"user,omitempty"`
	Role     string   `json:"role,omitempty"`
	Managers []string `json:"managers"`
}

func newContextUseCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "use CONTEXT",
		Short: "Set the current context",
		Args:  cli.ExactArgs(1, "the name of a context"),
		RunE: func(_ *cobra.Command, args []string) error {
			store, err := contexts.Home()
			if err != nil {
				return err
			}
			return store.Use(args[0])
		},
	}
}

func newContextShowCommand(c *cli.Daemon) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Print the name of the current context",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			store, err := contexts.Home()
			if err != nil {
				return err
			}
			name, err := c.ContextName(store)
			if err == nil {
				fmt.Fprintln(cmd.OutOrStdout(), name)
			}
			return err
		},
	}
}

func newContextRemoveCommand() *cobra.Command {
	cmd := cli.NewEachCommand("rm CONTEXT...", "Remove one or more contexts from this machine", "names of contexts", func(_ *cobra.Command, name string) (string, error) {
		store, err := contexts.Home()
		if err != nil {
			return "", err
		}
		return name, store.Remove(name)
	})
	cmd.Long = "Remove one or more contexts from this machine. The user's access stays: orch user rm revokes it."
	return cmd
}
